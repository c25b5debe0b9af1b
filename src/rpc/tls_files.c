/* tls_files.c: loads certificates and keys, and finds the cause if OpenSSL refuses a file. */
#include <errno.h>
#include <openssl/err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/error.h"
#include "rpc/tls_impl.h"

enum {
    EXAMINED_BYTES = 64 * 1024,
    SHORTEST_KEY_BYTES = 64 /* Ed25519 in base64 */
};

/* Returns true if a name looks like the content of a file: PEM, or base64 without its frame. */
static bool is_content(const char *name) {
    size_t n = strspn(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789+/= ");
    return strstr(name, "-----") || strchr(name, '\n') ||
           (name[0] != '/' && n >= SHORTEST_KEY_BYTES && !name[n]);
}

static bool has(const char *bytes, size_t size_bytes, const char *word) {
    return memmem(bytes, size_bytes, word, strlen(word)) != NULL;
}

/* Returns the cause that the content of a file shows, or NULL. */
static const char *content_flaw(enum tls_file file, const char *bytes, size_t n) {
    bool has_key = has(bytes, n, "PRIVATE KEY-----"), has_cert = has(bytes, n, "CERTIFICATE-----");
    if (n == 0) return "the file is empty";
    if (!has_key && !has_cert) return "the file has none in PEM format";
    if (file != KEY_FILE && !has_cert)
        return "the file has none in PEM format, but a private key: check for swapped files";
    if (file == KEY_FILE && !has_key)
        return "the file has none in PEM format, but a certificate: check for swapped files";
    if (file == KEY_FILE && (has(bytes, n, "BEGIN ENCRYPTED") || has(bytes, n, ",ENCRYPTED")))
        return "it is encrypted: remove its password with 'openssl pkey -in FILE -out NEW'";
    return NULL;
}

/* Returns the cause for which a file cannot be used, or NULL if it shows none. */
static const char *file_flaw(enum tls_file file, const char *name) {
    struct stat st;
    if (stat(name, &st)) return strerror(errno);
    if (S_ISDIR(st.st_mode)) return strerror(EISDIR);
    if (!S_ISREG(st.st_mode)) return NULL; /* a pipe can be read only once */
    FILE *in = fopen(name, "re");
    if (!in) return strerror(errno);
    char *bytes = malloc(EXAMINED_BYTES);
    size_t n = bytes ? fread(bytes, 1, EXAMINED_BYTES, in) : 0;
    const char *flaw = bytes && feof(in) ? content_flaw(file, bytes, n) : NULL;
    OPENSSL_cleanse(bytes, n);
    free(bytes);
    (void)fclose(in);
    return flaw;
}

static replog_status fail(enum tls_file file, const char *name, replog_error *err) {
    static const char *const options[N_FILES] = {"tls_cert", "tls_key", "tls_ca"};
    static const char *const contents[N_FILES] = {"a certificate", "a private key",
                                                  "the certificate of an authority"};
    unsigned long code = ERR_peek_error(); /* the first one is the cause */
    if (tls_out_of_memory()) return error_no_memory(err, "the certificates");
    if (!name[0] || is_content(name))
        return error_set(err, REPLOG_INVALID_ARGUMENT, "%s must be the name of a file, but %s",
                         options[file], name[0] ? "looks like its content" : "is empty");
    const char *reason =
        ERR_SYSTEM_ERROR(code) ? strerror(ERR_GET_REASON(code)) : file_flaw(file, name);
    const char *detail = reason ? NULL : ERR_reason_error_string(code);
    return error_set(err, REPLOG_INVALID_ARGUMENT, "%s: cannot read %s: %s%s%s", name,
                     contents[file], reason ? reason : "the file has no valid PEM",
                     detail ? ": " : "", detail ? detail : "");
}

replog_status tls_load(SSL_CTX *context, char *const files[N_FILES], replog_error *err) {
    ERR_clear_error();
    if (!files[CA_FILE])
        (void)SSL_CTX_set_default_verify_paths(context);
    else if (SSL_CTX_load_verify_file(context, files[CA_FILE]) != 1)
        return fail(CA_FILE, files[CA_FILE], err);
    if (!files[CERT_FILE]) return REPLOG_OK;
    if (SSL_CTX_use_certificate_chain_file(context, files[CERT_FILE]) != 1)
        return fail(CERT_FILE, files[CERT_FILE], err);
    bool is_read = SSL_CTX_use_PrivateKey_file(context, files[KEY_FILE], SSL_FILETYPE_PEM) == 1;
    if (!is_read && ERR_GET_LIB(ERR_peek_error()) != ERR_LIB_X509)
        return fail(KEY_FILE, files[KEY_FILE], err);
    /* OpenSSL keeps a key of another type for another certificate, without an error. */
    if (is_read && SSL_CTX_check_private_key(context) == 1) return REPLOG_OK;
    if (tls_out_of_memory()) return error_no_memory(err, "the certificates");
    return error_set(err, REPLOG_INVALID_ARGUMENT,
                     "%s: cannot use this private key with the certificate %s: %s", files[KEY_FILE],
                     files[CERT_FILE],
                     is_read ? "it has another type, so they do not match" : "they do not match");
}
