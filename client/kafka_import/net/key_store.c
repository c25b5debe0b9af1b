#include "client/kafka_import/net/key_store.h"

#include <openssl/err.h>
#include <openssl/pkcs12.h>
#include <openssl/x509v3.h>
#include <stdlib.h>

#include "base/array.h"

void key_store_free(struct key_store *store) {
    for (size_t i = 0; i < store->n_keys; i++) EVP_PKEY_free(store->keys[i]);
    free((void *)store->keys);
    sk_X509_pop_free(store->certificates, X509_free);
}

/* Both take the object over, and return false for NULL. */
static bool add_key(struct key_store *store, EVP_PKEY *key) {
    // NOLINTNEXTLINE(bugprone-sizeof-expression): the items are pointers
    bool fits = key && ARRAY_GROW(store->keys, store->n_keys, store->capacity);
    if (fits) store->keys[store->n_keys++] = key;
    if (!fits) EVP_PKEY_free(key);
    return fits;
}

static bool add_certificate(struct key_store *store, X509 *certificate) {
    if (!store->certificates) store->certificates = sk_X509_new_null();
    bool fits =
        certificate && store->certificates && sk_X509_push(store->certificates, certificate) > 0;
    if (!fits) X509_free(certificate);
    return fits;
}

/* ---- PKCS12. PKCS12_parse would return only the first key, and take only one password. */

static bool add_bag(struct key_store *store, const PKCS12_SAFEBAG *bag, const char *password,
                    const char *key_password) {
    int kind = PKCS12_SAFEBAG_get_nid(bag);
    if (kind == NID_certBag) return add_certificate(store, PKCS12_SAFEBAG_get1_cert(bag));
    if (kind == NID_keyBag) return add_key(store, EVP_PKCS82PKEY(PKCS12_SAFEBAG_get0_p8inf(bag)));
    if (kind != NID_pkcs8ShroudedKeyBag) return true;
    PKCS8_PRIV_KEY_INFO *plain = key_password ? PKCS12_decrypt_skey(bag, key_password, -1) : NULL;
    if (!plain) plain = PKCS12_decrypt_skey(bag, password, -1);
    bool is_added = plain && add_key(store, EVP_PKCS82PKEY(plain));
    PKCS8_PRIV_KEY_INFO_free(plain);
    return is_added;
}

bool key_store_add_pkcs12(struct key_store *store, struct slice file, const char *password,
                          const char *key_password) {
    PKCS12 *whole = d2i_PKCS12(NULL, &file.data, (long)file.size_bytes);
    bool has_mac = whole && PKCS12_mac_present(whole);
    /* An empty password has two encodings. */
    if (!password || !*password)
        password = has_mac && PKCS12_verify_mac(whole, NULL, 0) ? NULL : "";
    STACK_OF(PKCS7) *safes = whole && (!has_mac || PKCS12_verify_mac(whole, password, -1))
                                 ? PKCS12_unpack_authsafes(whole)
                                 : NULL;
    bool is_read = safes != NULL;
    for (int i = 0; is_read && i < sk_PKCS7_num(safes); i++) {
        PKCS7 *safe = sk_PKCS7_value(safes, i);
        STACK_OF(PKCS12_SAFEBAG) *bags = PKCS7_type_is_data(safe)
                                             ? PKCS12_unpack_p7data(safe)
                                             : PKCS12_unpack_p7encdata(safe, password, -1);
        is_read = bags != NULL;
        for (int k = 0; is_read && k < sk_PKCS12_SAFEBAG_num(bags); k++)
            is_read = add_bag(store, sk_PKCS12_SAFEBAG_value(bags, k), password, key_password);
        sk_PKCS12_SAFEBAG_pop_free(bags, PKCS12_SAFEBAG_free);
    }
    sk_PKCS7_pop_free(safes, PKCS7_free);
    PKCS12_free(whole);
    return is_read;
}

/* ---- PEM. With a password of NULL, OpenSSL would ask at the terminal. */

bool key_store_add_pem_key(struct key_store *store, struct slice file, const char *key_password) {
    BIO *in = BIO_new_mem_buf(file.data, (int)file.size_bytes);
    void *password = (void *)(key_password ? key_password : "");
    bool is_read = in && add_key(store, PEM_read_bio_PrivateKey(in, NULL, NULL, password));
    BIO_free(in);
    return is_read;
}

bool key_store_add_pem_certificates(struct key_store *store, struct slice file) {
    BIO *in = BIO_new_mem_buf(file.data, (int)file.size_bytes);
    size_t n = 0;
    while (in && add_certificate(store, PEM_read_bio_X509_AUX(in, NULL, NULL, (void *)""))) n++;
    BIO_free(in);
    return n > 0 && ERR_GET_REASON(ERR_peek_last_error()) == PEM_R_NO_START_LINE;
}

/* ---- Chains */

static bool contains(const STACK_OF(X509) * chain, const X509 *certificate) {
    for (int i = 0; i < sk_X509_num(chain); i++)
        if (X509_cmp(sk_X509_value(chain, i), certificate) == 0) return true;
    return false;
}

STACK_OF(X509) * key_store_chain(const struct key_store *store, const EVP_PKEY *key) {
    STACK_OF(X509) *chain = sk_X509_new_null();
    X509 *last = NULL;
    for (int i = 0; chain && i < sk_X509_num(store->certificates); i++) {
        X509 *next = sk_X509_value(store->certificates, i);
        const EVP_PKEY *own = X509_get0_pubkey(next);
        bool follows = last ? X509_check_issued(next, last) == X509_V_OK && !contains(chain, next)
                            : own && EVP_PKEY_eq(own, key) == 1;
        if (!follows || sk_X509_push(chain, next) <= 0) continue;
        last = next;
        i = -1;
    }
    if (!last) sk_X509_free(chain);
    return last ? chain : NULL;
}

static bool is_named(const STACK_OF(X509) * chain, const STACK_OF(X509_NAME) * authorities) {
    for (int i = 0; i < sk_X509_num(chain); i++)
        for (int k = 0; k < sk_X509_NAME_num(authorities); k++)
            if (!X509_NAME_cmp(X509_get_issuer_name(sk_X509_value(chain, i)),
                               sk_X509_NAME_value(authorities, k)))
                return true;
    return false;
}

int key_store_choose(SSL *ssl, void *store) {
    const struct key_store *all = store;
    EVP_PKEY *key = NULL;
    for (size_t i = all->n_keys; i-- > 0;) {
        STACK_OF(X509) *chain = key_store_chain(all, all->keys[i]);
        if (is_named(chain, SSL_get0_peer_CA_list(ssl)) || (i == 0 && !key)) key = all->keys[i];
        sk_X509_free(chain);
    }
    STACK_OF(X509) *chain = key ? key_store_chain(all, key) : NULL;
    X509 *own = sk_X509_shift(chain);
    int result = !own || SSL_use_cert_and_key(ssl, own, key, chain, 1);
    sk_X509_free(chain);
    return result;
}
