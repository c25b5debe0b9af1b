#include "client/kafka_import/net/trust_store.h"

#include <openssl/pem.h>

#include "client/kafka_import/net/key_store.h"

enum { JKS_KEY = 1, JKS_CERTIFICATE = 2, JKS_VERSION = 2, JKS_TIME_BYTES = 8 };

bool trust_store_is_jks(struct slice file) {
    return file.size_bytes > 4 && (memcmp(file.data, "\xfe\xed\xfe\xed", 4) == 0 ||
                                   memcmp(file.data, "\xce\xce\xce\xce", 4) == 0);
}

/* Takes a big-endian number. */
static size_t take_number(struct cursor *c, int size_bytes) {
    size_t value = 0;
    while (size_bytes-- > 0) value = value << 8 | cursor_u8(c);
    return value;
}

static struct slice take_sized(struct cursor *c, int size_bytes) {
    size_t n = take_number(c, size_bytes);
    return (struct slice){cursor_bytes(c, n), n};
}

/* An entry has its kind, alias and time. A key follows with its chain, or one certificate. Java
 * trusts the first certificate of a chain, too. */
static bool convert_jks(struct slice file, BIO *out) {
    struct cursor c = {.data = file.data, .size_bytes = file.size_bytes, .offset = 4};
    if (take_number(&c, 4) != JKS_VERSION) return false;
    for (size_t n = take_number(&c, 4); n > 0 && !c.failed; n--) {
        size_t kind = take_number(&c, 4);
        (void)take_sized(&c, 2);
        (void)cursor_bytes(&c, JKS_TIME_BYTES);
        if (kind == JKS_KEY) (void)take_sized(&c, 4);
        size_t n_certificates = kind == JKS_KEY ? take_number(&c, 4) : 1;
        c.failed |= kind != JKS_KEY && kind != JKS_CERTIFICATE;
        for (size_t k = 0; k < n_certificates && !c.failed; k++) {
            (void)take_sized(&c, 2); /* "X.509" */
            const struct slice der = take_sized(&c, 4);
            if (k == 0 && !c.failed)
                c.failed =
                    PEM_write_bio(out, PEM_STRING_X509, "", der.data, (long)der.size_bytes) <= 0;
        }
    }
    return !c.failed;
}

/* An authority in the chain of a key counts only if the store has it once more, as an entry. */
static bool convert_pkcs12(struct slice file, const char *password, BIO *out) {
    struct key_store store = {0};
    bool is_read = key_store_add_pkcs12(&store, file, password, NULL);
    STACK_OF(X509) *trusted = is_read ? sk_X509_dup(store.certificates) : NULL;
    for (size_t i = 0; trusted && i < store.n_keys; i++) {
        STACK_OF(X509) *chain = key_store_chain(&store, store.keys[i]);
        for (int k = 1; k < sk_X509_num(chain); k++)
            (void)sk_X509_delete_ptr(trusted, sk_X509_value(chain, k));
        sk_X509_free(chain);
    }
    for (int i = 0; is_read && i < sk_X509_num(trusted); i++)
        is_read = PEM_write_bio_X509(out, sk_X509_value(trusted, i));
    sk_X509_free(trusted);
    key_store_free(&store);
    return is_read;
}

bool trust_store_to_pem(struct slice file, const char *password, struct buffer *pem) {
    BIO *out = BIO_new(BIO_s_mem());
    char *text = NULL;
    bool is_read = out && (trust_store_is_jks(file) ? convert_jks(file, out)
                                                    : convert_pkcs12(file, password, out));
    long n = is_read ? BIO_get_mem_data(out, &text) : 0;
    if (n > 0) buffer_append(pem, text, (size_t)n);
    buffer_u8(pem, 0);
    BIO_free(out);
    return n > 0 && !pem->failed;
}
