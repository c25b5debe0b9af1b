/* Tests what replog-import reads from a user's files: the input is a trust store and a key store
 * with the password "changeit", and also a file of properties. */
#include <ctype.h>
#include <openssl/err.h>

#include "client/kafka_import/net/key_store.h"
#include "client/kafka_import/net/properties.h"
#include "client/kafka_import/net/trust_store.h"
#include "fuzz.h"

static const char *skip_spaces(const char *text) {
    while (isspace((unsigned char)*text)) text++;
    return text;
}

static void try_value(const char *value) {
    struct buffer option = {0}, pem = {0};
    if (properties_jaas_option(value, "password", &option))
        CHECK(strlen((const char *)option.data) + 1 == option.size_bytes);
    properties_mend_pem(value, &pem);
    const char *mended = (const char *)pem.data; /* differs only in its spaces */
    do CHECK(*(value = skip_spaces(value)) == *(mended = skip_spaces(mended)));
    while (*value++ && *mended++);
    buffer_free(&option);
    buffer_free(&pem);
}

static bool try_properties(struct slice text) {
    struct properties all = {0};
    bool has_setting = false;
    replog_status status = properties_parse(&all, text, NULL);
    CHECK(status == REPLOG_OK || status == REPLOG_INVALID_ARGUMENT);
    if (status) {
        properties_free(&all);
        return false;
    }
    for (size_t i = 0; i < all.n; i++) {
        CHECK(all.items[i].line > (i ? all.items[i - 1].line : 0));
        has_setting |= properties_may_show_name(&all.items[i]);
        try_value(all.items[i].value);
    }
    if (all.n)
        CHECK(properties_take(&all, all.items[all.n - 1].name) == all.items[all.n - 1].value);
    properties_free(&all);
    return has_setting;
}

static bool try_keys(struct slice file) {
    struct key_store store = {0};
    bool is_read = key_store_add_pkcs12(&store, file, "changeit", NULL) ||
                   (key_store_add_pem_key(&store, file, "changeit") &&
                    key_store_add_pem_certificates(&store, file));
    for (size_t i = 0; i < store.n_keys; i++) {
        STACK_OF(X509) *chain = key_store_chain(&store, store.keys[i]);
        CHECK(!chain || sk_X509_num(chain) <= sk_X509_num(store.certificates));
        CHECK(!chain || X509_check_private_key(sk_X509_value(chain, 0), store.keys[i]));
        sk_X509_free(chain);
    }
    key_store_free(&store);
    return is_read;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size_bytes) {
    const struct slice file = {data, size_bytes};
    struct buffer pem = {0};
    bool is_store = trust_store_to_pem(file, "changeit", &pem);
    if (is_store) CHECK(strncmp((const char *)pem.data, "-----BEGIN CERTIFICATE-----\n", 28) == 0);
    buffer_free(&pem);
    is_store |= try_keys(file);
    ERR_clear_error();
    fuzz_accepted(try_properties(file) || is_store);
    return 0;
}
