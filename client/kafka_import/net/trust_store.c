#include "client/kafka_import/net/trust_store.h"

#include <openssl/pem.h>
#include <openssl/pkcs12.h>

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

static bool convert_pkcs12(struct slice file, const char *password, BIO *out) {
    PKCS12 *store = d2i_PKCS12(NULL, &file.data, (long)file.size_bytes);
    STACK_OF(X509) *all = NULL;
    /* Java ignores the password of a store that has none, such as its own cacerts. */
    bool is_read = store && (PKCS12_parse(store, password, NULL, NULL, &all) ||
                             PKCS12_parse(store, NULL, NULL, NULL, &all));
    for (int i = 0; is_read && i < sk_X509_num(all); i++)
        is_read = PEM_write_bio_X509(out, sk_X509_value(all, i));
    sk_X509_pop_free(all, X509_free);
    PKCS12_free(store);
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
