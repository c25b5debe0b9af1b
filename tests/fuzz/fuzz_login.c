/* Tests the messages of a login (access/login_messages.c), and the stored forms of an ACL and a
 * credential. Each parser gets the input up to its first newline. The rest is the last message of
 * SCRAM, in which "$" stands for the nonce of the challenge. */
#include "access/acl.h"
#include "access/login_messages.h"
#include "fuzz.h"

static bool try_plain(struct slice message) {
    struct slice user, password;
    if (!plain_parse(message, &user, &password)) return false;
    CHECK(password.data + password.size_bytes == message.data + message.size_bytes);
    CHECK(user.data + user.size_bytes + 1 == password.data);
    CHECK(!memchr(password.data, 0, password.size_bytes));
    return true;
}

static bool try_scram(struct slice first, struct slice last) {
    struct scram s = {0};
    struct buffer challenge = {0}, message = {0}, reply = {0};
    bool is_accepted = scram_begin(&s, first, NULL) == REPLOG_OK;
    if (is_accepted) {
        CHECK(user_is_name(slice_of_text(s.user)));
        s.credential =
            credential_invent(MECHANISM_SHA_256 + (first.size_bytes & 1), slice_of_text(s.user), 1);
        scram_challenge(&s, &challenge);
        for (size_t i = 0; i < last.size_bytes; i++)
            if (last.data[i] == '$')
                buffer_append(&message, challenge.data + 2, s.nonce_bytes);
            else
                buffer_u8(&message, last.data[i]);
        CHECK(scram_finish(&s, (struct slice){message.data, message.size_bytes}, &reply, NULL) ==
              REPLOG_UNAUTHENTICATED);
        CHECK(reply.size_bytes == 0);
    }
    scram_free(&s);
    buffer_free(&challenge);
    buffer_free(&message);
    return is_accepted;
}

/* The message is a challenge, in which "$" stands for the client's nonce. */
static bool try_client(struct slice message) {
    static const char first[] = "n,,n=user,r=$";
    struct buffer last = {0}, answer = {0};
    replog_status status = scram_prove(MECHANISM_SHA_256, "secret", slice_of_text(first), message,
                                       &last, &answer, NULL);
    CHECK(status ? status == REPLOG_UNAUTHENTICATED && !last.size_bytes
                 : memcmp(message.data, "r=$", 3) == 0 && answer.size_bytes == 46);
    buffer_free(&last);
    buffer_free(&answer);
    return !status;
}

static bool try_stored(struct slice key, struct slice value) {
    struct acl acl;
    struct credential c;
    struct buffer again = {0};
    bool is_acl = acl_decode(key, &acl);
    bool is_credential = credential_decode(&(struct right){.key = key, .value = value}, &c);
    if (is_acl) acl_encode(&acl, &again);
    if (is_credential) credential_encode(&c, &again);
    if (is_acl || is_credential)
        CHECK(slice_compare(is_acl ? key : value, (struct slice){again.data, again.size_bytes}) ==
              0);
    if (is_acl) acl_print(&acl, &again);
    buffer_free(&again);
    return is_acl || is_credential || acl_parse_network(key).is_valid;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    const uint8_t *end = size_bytes ? memchr(data, '\n', size_bytes) : NULL;
    if (!end || end == data) return 0;
    const struct slice first = {data, (size_t)(end - data)};
    const struct slice rest = {end + 1, size_bytes - first.size_bytes - 1};
    int n = try_plain(first);
    n += try_scram(first, rest);
    n += try_client(first);
    n += try_stored(first, rest);
    fuzz_accepted(n > 0);
    return 0;
}
