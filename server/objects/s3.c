#include "server/objects/s3.h"

#include <curl/curl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/cause.h"
#include "base/error.h"
#include "server/objects/s3_request.h"
#include "server/objects/s3_sign.h"
#include "server/objects/s3_xml.h"

enum { MAX_EMPTY_PAGES = 1000, MAX_SORTED_PAGES = 1000 };

static struct s3 *s3_of(struct objects *o) {
    return (struct s3 *)(void *)o;
}

/* ---- Listing */

struct listing {
    char prefix[S3_MAX_PATH_BYTES + 256];
    const char *after; /* NULL: also the key that equals the prefix */
    bool takes_any_order;
    struct buffer *names;
    size_t last_at; /* in `names` */
    unsigned n;
    bool is_truncated, is_unordered;
    char token[S3_XML_TEXT_BYTES];
};

static void take_element(void *user, const char *name, const char *text) {
    struct listing *l = user;
    size_t prefix_bytes = strlen(l->prefix);
    if (strcmp(name, "IsTruncated") == 0) l->is_truncated |= strcmp(text, "true") == 0;
    if (strcmp(name, "NextContinuationToken") == 0) memcpy(l->token, text, strlen(text) + 1);
    if (strcmp(name, "Key") != 0 || l->names->failed) return;
    const char *last = l->n ? (const char *)l->names->data + l->last_at : l->after;
    if (strncmp(text, l->prefix, prefix_bytes) != 0 ||
        (last && !l->takes_any_order && strcmp(text + prefix_bytes, last) <= 0)) {
        l->is_unordered = true;
    } else if (l->n++ < OBJECTS_PAGE || l->takes_any_order) {
        l->last_at = l->names->size_bytes;
        buffer_append(l->names, text + prefix_bytes, strlen(text + prefix_bytes) + 1);
    } else {
        l->is_truncated = true;
    }
}

/* S3 may send invalid XML with the status 200. */
static bool accepts_page(void *user, struct slice body) {
    struct listing *l = user;
    buffer_clear(l->names);
    l->n = 0;
    l->token[0] = '\0';
    l->is_truncated = l->is_unordered = false;
    return s3_xml_read(body, "ListBucketResult", take_element, l);
}

static replog_status list_page(struct s3 *s3, struct listing *l, replog_error *err) {
    struct buffer query = {0}, reply = {0};
    if (l->token[0]) buffer_printf(&query, "continuation-token=");
    s3_escape(&query, l->token, "");
    buffer_printf(&query, "%slist-type=2&prefix=", l->token[0] ? "&" : "");
    s3_escape(&query, l->prefix, "");
    if (l->after) {
        buffer_printf(&query, "&start-after=");
        s3_escape(&query, l->prefix, "");
        s3_escape(&query, l->after, "");
    }
    buffer_u8(&query, 0);
    struct s3_request r = {.method = "GET",
                           .query = (const char *)query.data,
                           .reply = &reply,
                           .accepts = accepts_page,
                           .user = l};
    replog_status status = query.failed ? REPLOG_OK : s3_request(s3, &r, err);
    if (query.failed || l->names->failed)
        status = error_set(err, REPLOG_UNAVAILABLE, "out of memory for a listing");
    buffer_free(&query);
    buffer_free(&reply);
    return status;
}

/* A page may be empty although more follow, for example after many deletions. */
static replog_status list_keys(struct objects *o, struct listing *l, replog_error *err) {
    if (l->names->failed) buffer_free(l->names);
    for (unsigned i = 0; i < MAX_EMPTY_PAGES && (i == 0 || l->token[0]); i++) {
        replog_status status = list_page(s3_of(o), l, err);
        if (status == REPLOG_OK && l->is_unordered)
            return error_set(
                err, REPLOG_UNAVAILABLE,
                "%.200s lists keys without the requested prefix: check the service and its proxies",
                o->location);
        if (status != REPLOG_OK || l->n > 0 || !l->is_truncated) return status;
    }
    return error_set(err, REPLOG_UNAVAILABLE,
                     "%.200s lists an empty page without a continuation, or %d in a row: "
                     "remove expired delete markers",
                     o->location, MAX_EMPTY_PAGES);
}

static int compare_names(const void *a, const void *b) {
    return strcmp(*(const char *const *)a, *(const char *const *)b);
}

/* Sorts the names, and keeps the first page of different ones that follow `after`. */
static void keep_page(struct buffer *names, size_t max_names, const char *after, bool *has_more) {
    const char **all = names->failed ? NULL : calloc(max_names, sizeof *all);
    struct buffer page = {.failed = !all};
    size_t n = 0, n_kept = 0;
    for (size_t at = 0; all && at < names->size_bytes; at += strlen(all[n++]) + 1)
        all[n] = (const char *)names->data + at;
    if (all) qsort(all, n, sizeof *all, compare_names);
    for (size_t i = 0; i < n; i++) {
        if (strcmp(all[i], after) <= 0) continue;
        after = all[i];
        if (n_kept++ < OBJECTS_PAGE) buffer_append(&page, after, strlen(after) + 1);
    }
    *has_more |= n_kept > OBJECTS_PAGE;
    free(all);
    buffer_free(names);
    *names = page;
}

/* Reads the whole folder for each page of the result. */
static replog_status list_and_sort(struct objects *o, struct listing *l, const char *after,
                                   struct buffer *names, bool *has_more, replog_error *err) {
    buffer_free(names);
    *has_more = false;
    for (unsigned i = 0; i < MAX_SORTED_PAGES && (i == 0 || l->token[0]); i++) {
        replog_status status = list_keys(o, l, err);
        if (status != REPLOG_OK) return status;
        if (l->n) buffer_append(names, l->names->data, l->names->size_bytes);
        keep_page(names, (size_t)OBJECTS_PAGE + l->n, after, has_more);
        if (names->failed) return error_set(err, REPLOG_UNAVAILABLE, "out of memory for a listing");
        if (!l->is_truncated) return REPLOG_OK;
    }
    return error_set(err, REPLOG_UNAVAILABLE,
                     "%.200s lists a page without a continuation, or more than the %d that "
                     "replog sorts: use a service that lists in order",
                     o->location, MAX_SORTED_PAGES);
}

/* Sorts all listings once the service has broken the order, or has ignored start-after. */
static replog_status list(struct objects *o, const char *folder, const char *after,
                          struct buffer *names, bool *has_more, replog_error *err) {
    struct s3 *s3 = s3_of(o);
    struct listing l = {.after = after, .names = names};
    (void)snprintf(l.prefix, sizeof l.prefix, "%s%s/", s3->place.prefix, folder);
    if (strcmp(folder, ".") == 0) l.prefix[strlen(s3->place.prefix)] = '\0';
    if (!atomic_load(&s3->needs_sorting)) {
        replog_status status = list_keys(o, &l, err);
        *has_more = l.is_truncated;
        if (!l.is_unordered) return status;
    }
    struct buffer page = {0};
    struct listing whole = {.takes_any_order = true, .names = &page};
    memcpy(whole.prefix, l.prefix, sizeof whole.prefix);
    replog_status status = list_and_sort(o, &whole, after, names, has_more, err);
    if (status == REPLOG_OK) atomic_store(&s3->needs_sorting, true);
    buffer_free(&page);
    return status;
}

/* ---- Objects */

/* Returns the fault of a failed request. If the reply leaves it open, a listing shows whether the
 * key exists, and that the credentials still work. */
static enum s3_fault find_fault(struct objects *o, const struct s3_request *r) {
    if (r->fault != S3_UNKNOWN && r->fault != S3_DENIED && r->http_status != 500) return r->fault;
    struct buffer names = {0};
    struct listing l = {.names = &names};
    (void)snprintf(l.prefix, sizeof l.prefix, "%s%s", s3_of(o)->place.prefix, r->name);
    bool is_listed = list_keys(o, &l, NULL) == REPLOG_OK;
    bool exists = names.size_bytes > 0 && names.data[0] == '\0';
    buffer_free(&names);
    if (is_listed && !exists) return S3_MISSING;
    return is_listed && r->fault == S3_DENIED ? S3_REFUSED : r->fault;
}

/* A proxy may answer with a page of its own, and the status 200. */
static bool accepts_change(void *user, struct slice body) {
    (void)user;
    return body.size_bytes == 0;
}

static replog_status change(struct objects *o, const char *method, const char *name,
                            struct slice content, const atomic_int *hold, replog_error *err) {
    struct buffer reply = {0};
    struct s3_request r = {.method = method,
                           .name = name,
                           .content = content,
                           .hold = hold,
                           .reply = &reply,
                           .accepts = accepts_change};
    replog_status status = s3_request(s3_of(o), &r, err);
    buffer_free(&reply);
    return status && !content.data && find_fault(o, &r) == S3_MISSING ? REPLOG_OK : status;
}

static replog_status put(struct objects *o, const char *name, struct slice content,
                         replog_error *err) {
    return change(o, "PUT", name, content, NULL, err);
}

static replog_status put_held(struct objects *o, const char *name, struct slice content,
                              const atomic_int *hold, replog_error *err) {
    return change(o, "PUT", name, content, hold, err);
}

static replog_status remove_object(struct objects *o, const char *name, replog_error *err) {
    return change(o, "DELETE", name, (struct slice){0}, NULL, err);
}

/* Without Content-Range, a short reply to a range could be that part or the whole object. */
static bool take_range(const struct s3_request *r, uint64_t offset, size_t size_bytes) {
    bool is_whole =
        r->http_status == 200 && (!r->range || offset == 0 || r->reply->size_bytes > size_bytes);
    return r->http_status != 416 && (r->content_range[0] || is_whole) &&
           s3_reply_cut(r->reply, r->content_range, offset, size_bytes);
}

/* Fetches the whole object if the reply to a range leaves any doubt. */
static replog_status get(struct objects *o, const char *name, uint64_t offset, size_t size_bytes,
                         struct buffer *out, replog_error *err) {
    char range[48];
    replog_error why;
    (void)snprintf(range, sizeof range, "%" PRIu64 "-%" PRIu64, offset,
                   offset + min_u64(max_u64(size_bytes, 1), OBJECTS_MAX_BYTES) - 1);
    bool is_whole = offset == 0 && size_bytes >= OBJECTS_MAX_BYTES;
    struct s3_request r = {
        .method = "GET", .name = name, .range = is_whole ? NULL : range, .reply = out};
    for (; s3_request(s3_of(o), &r, &why) == REPLOG_OK; r.range = NULL) {
        if (take_range(&r, offset, size_bytes)) return REPLOG_OK;
        if (!r.range)
            return error_set(err, REPLOG_UNAVAILABLE,
                             "GET at %.150s: HTTP %ld with another range than the requested one: "
                             "check the service and its proxies",
                             o->location, r.http_status);
    }
    enum s3_fault fault = find_fault(o, &r);
    if (fault == S3_MISSING && r.fault != S3_MISSING)
        return error_set(err, REPLOG_NOT_FOUND, "%.150s lists no object %s", o->location, name);
    return error_caused(err, fault == S3_MISSING ? REPLOG_NOT_FOUND : REPLOG_UNAVAILABLE,
                        fault == S3_REFUSED ? CAUSE_OBJECT_REFUSED : REPLOG_CAUSE_NONE, "%s",
                        why.text);
}

/* ---- Opening */

static void close_s3(struct objects *o) {
    s3_request_close(s3_of(o));
    s3_credentials_destroy(&s3_of(o)->credentials);
    mutex_destroy(&s3_of(o)->lock);
    free(o);
    curl_global_cleanup();
}

replog_status s3_open(const char *location, const struct s3_place *place, const char *credentials,
                      struct objects **objects, replog_error *err) {
    static const struct objects_ops ops = {put, get, list, remove_object, close_s3, put_held};
    struct s3 *s3 = curl_global_init(CURL_GLOBAL_DEFAULT) ? NULL : calloc(1, sizeof *s3);
    if (!s3) return error_no_memory(err, "the archive");
    s3->objects.ops = &ops;
    s3->objects.location = location;
    s3->place = *place;
    s3->file = credentials;
    s3_credentials_init(&s3->credentials);
    mutex_init(&s3->lock);
    *objects = &s3->objects;
    return REPLOG_OK;
}
