#include "server/objects/s3_xml.h"

#include <expat.h>
#include <limits.h>

struct reading {
    XML_Parser parser;
    const char *root; /* NULL: any, or it has begun */
    void (*take)(void *user, const char *name, const char *text);
    void *user;
    bool is_leaf;
    size_t n;
    char text[S3_XML_TEXT_BYTES];
};

static void on_start(void *user, const XML_Char *name, const XML_Char **attributes) {
    struct reading *r = user;
    (void)attributes;
    if (r->root && strcmp(name, r->root) != 0) (void)XML_StopParser(r->parser, XML_FALSE);
    r->root = NULL;
    r->is_leaf = true;
    r->n = 0;
}

static void on_text(void *user, const XML_Char *text, int n) {
    struct reading *r = user;
    if (!r->is_leaf) return;
    if ((size_t)n >= sizeof r->text - r->n) {
        r->is_leaf = false;
        (void)XML_StopParser(r->parser, XML_FALSE);
        return;
    }
    memcpy(r->text + r->n, text, (size_t)n);
    r->n += (size_t)n;
}

static void on_end(void *user, const XML_Char *name) {
    struct reading *r = user;
    r->text[r->n] = '\0';
    if (r->is_leaf) r->take(r->user, name, r->text);
    r->is_leaf = false;
}

static void on_doctype(void *user, const XML_Char *name, const XML_Char *system_id,
                       const XML_Char *public_id, int has_subset) {
    const struct reading *r = user;
    (void)name;
    (void)system_id;
    (void)public_id;
    (void)has_subset;
    (void)XML_StopParser(r->parser, XML_FALSE);
}

bool s3_xml_read(struct slice document, const char *root,
                 void (*take)(void *user, const char *name, const char *text), void *user) {
    struct reading r = {.root = root, .take = take, .user = user};
    if (document.size_bytes == 0 || document.size_bytes > INT_MAX) return false;
    r.parser = XML_ParserCreate(NULL);
    if (!r.parser) return false;
    XML_SetUserData(r.parser, &r);
    XML_SetElementHandler(r.parser, on_start, on_end);
    XML_SetCharacterDataHandler(r.parser, on_text);
    XML_SetStartDoctypeDeclHandler(r.parser, on_doctype);
    bool is_valid = XML_Parse(r.parser, (const char *)document.data, (int)document.size_bytes,
                              XML_TRUE) == XML_STATUS_OK;
    XML_ParserFree(r.parser);
    return is_valid;
}
