#include "client/cli/tls/certificate.h"

#include <arpa/inet.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/x509v3.h>
#include <stdio.h>
#include <string.h>
#include <time.h>

#include "base/bytes.h"
#include "base/error.h"

enum { DAY_S = 24 * 3600, CLOCK_SKEW_S = 3600, SOON_S = 30 * DAY_S, SERIAL_BITS = 159 };

static replog_status failed(replog_error *err, const char *what) {
    unsigned long code = ERR_peek_last_error();
    const char *reason = ERR_reason_error_string(code);
    ERR_clear_error();
    if (ERR_GET_REASON(code) == ERR_R_MALLOC_FAILURE) return error_no_memory(err, "%s", what);
    return error_set(err, REPLOG_INTERNAL, "%s failed in OpenSSL: %s", what,
                     reason ? reason : "no reason given");
}

bool certificate_add_host(struct certificate_subject *subject, const char *host) {
    for (size_t i = 0; i < subject->n_hosts; i++)
        if (strcmp(subject->hosts[i], host) == 0) return true;
    if (subject->n_hosts == CERTIFICATE_MAX_HOSTS) return false;
    snprintf(subject->hosts[subject->n_hosts++], CERTIFICATE_HOST_BYTES, "%s", host);
    return true;
}

replog_status certificate_new_key(EVP_PKEY **key, replog_error *err) {
    *key = EVP_EC_gen("P-256");
    return *key ? REPLOG_OK : failed(err, "making a key");
}

/* ---- Making certificates */

static bool set_extension(X509 *certificate, X509 *authority, int nid, const char *value) {
    X509V3_CTX context = {0};
    X509V3_set_ctx(&context, authority, certificate, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &context, nid, value);
    bool is_set = extension && X509_add_ext(certificate, extension, -1);
    X509_EXTENSION_free(extension);
    return is_set;
}

static bool set_serial(X509 *certificate) {
    BIGNUM *serial = BN_new();
    bool is_set = serial && BN_rand(serial, SERIAL_BITS, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY) &&
                  BN_to_ASN1_INTEGER(serial, X509_get_serialNumber(certificate));
    BN_free(serial);
    return is_set;
}

static bool add_name(X509_NAME *name, int nid, const char *text) {
    return X509_NAME_add_entry_by_NID(name, nid, MBSTRING_UTF8, (const unsigned char *)text, -1, -1,
                                      0);
}

/* Sets what all certificates have. The authority may be the certificate itself. */
static bool set_common(X509 *certificate, X509 *authority, EVP_PKEY *key, uint32_t days) {
    return X509_set_version(certificate, X509_VERSION_3) && set_serial(certificate) &&
           X509_set_issuer_name(certificate, X509_get_subject_name(authority)) &&
           X509_set_pubkey(certificate, key) &&
           /* The clock of the other side may be slow. */
           X509_gmtime_adj(X509_getm_notBefore(certificate), -CLOCK_SKEW_S) &&
           X509_time_adj_ex(X509_getm_notAfter(certificate), (int)days, 0, NULL) &&
           set_extension(certificate, authority, NID_subject_key_identifier, "hash") &&
           set_extension(certificate, authority, NID_authority_key_identifier, "keyid:always");
}

/* Writes the name of the authority that has the key. */
static bool authority_name(EVP_PKEY *key, char name[CERTIFICATE_NAME_BYTES]) {
    unsigned char *der = NULL, hash[EVP_MAX_MD_SIZE];
    int der_bytes = i2d_PUBKEY(key, &der);
    bool is_hashed =
        der_bytes > 0 && EVP_Digest(der, (size_t)der_bytes, hash, NULL, EVP_sha256(), NULL);
    OPENSSL_free(der);
    if (is_hashed) {
        uint64_t id = 0;
        for (int i = 0; i < 8; i++) id = id << 8 | hash[i];
        snprintf(name, CERTIFICATE_NAME_BYTES, "replog CA %016llx", (unsigned long long)id);
    }
    return is_hashed;
}

replog_status certificate_new_authority(EVP_PKEY *key, X509 **authority, replog_error *err) {
    char name[CERTIFICATE_NAME_BYTES];
    X509 *x = X509_new();
    if (x && authority_name(key, name) &&
        add_name(X509_get_subject_name(x), NID_commonName, name) &&
        set_common(x, x, key, CERTIFICATE_MAX_DAYS) &&
        set_extension(x, x, NID_basic_constraints, "critical,CA:TRUE,pathlen:0") &&
        set_extension(x, x, NID_key_usage, "critical,keyCertSign,cRLSign") &&
        X509_sign(x, key, EVP_sha256())) {
        *authority = x;
        return REPLOG_OK;
    }
    X509_free(x);
    return failed(err, "making an authority");
}

replog_status certificate_check_authority(X509 *authority, EVP_PKEY *key, replog_error *err) {
    char name[CERTIFICATE_NAME_BYTES];
    struct certificate_subject subject;
    if (X509_check_private_key(authority, key) != 1) {
        ERR_clear_error();
        return error_set(err, REPLOG_FAILED_PRECONDITION, "do not belong together");
    }
    if (!authority_name(key, name)) return failed(err, "hashing a key");
    certificate_subject(authority, &subject);
    if (strcmp(subject.name, name) == 0 && X509_check_ca(authority) == 1 &&
        X509_verify(authority, key) == 1)
        return REPLOG_OK;
    ERR_clear_error();
    return error_set(
        err, REPLOG_FAILED_PRECONDITION,
        "are not from 'replog tls init'; replog needs an authority of its own, because "
        "certificates contain roles");
}

static bool set_hosts(X509 *certificate, const struct certificate_subject *subject) {
    struct buffer names = {0};
    struct in_addr ip;
    if (subject->n_hosts == 0) return true;
    for (size_t i = 0; i < subject->n_hosts; i++) {
        const char *host = subject->hosts[i];
        bool is_ip = strchr(host, ':') || inet_pton(AF_INET, host, &ip) == 1;
        buffer_printf(&names, "%s%s:%s", i ? "," : "", is_ip ? "IP" : "DNS", host);
    }
    buffer_u8(&names, '\0');
    bool is_set = !names.failed &&
                  set_extension(certificate, NULL, NID_subject_alt_name, (const char *)names.data);
    buffer_free(&names);
    return is_set;
}

replog_status certificate_sign(X509 *authority, EVP_PKEY *authority_key, EVP_PKEY *key,
                               const struct certificate_subject *subject, uint32_t days,
                               X509 **certificate, replog_error *err) {
    const ASN1_TIME *end = X509_get0_notAfter(authority);
    if (X509_cmp_current_time(end) <= 0)
        return error_set(err, REPLOG_FAILED_PRECONDITION,
                         "the authority has expired: create a new one in another directory");
    /* Members are also clients of each other. */
    const char *usage = subject->n_hosts ? "serverAuth,clientAuth" : "clientAuth";
    X509 *x = X509_new();
    bool is_complete =
        x && add_name(X509_get_subject_name(x), NID_commonName, subject->name) &&
        add_name(X509_get_subject_name(x), NID_organizationalUnitName, subject->role) &&
        set_common(x, authority, key, days) &&
        set_extension(x, authority, NID_basic_constraints, "critical,CA:FALSE") &&
        set_extension(x, authority, NID_key_usage, "critical,digitalSignature") &&
        set_extension(x, authority, NID_ext_key_usage, usage) && set_hosts(x, subject);
    if (is_complete && ASN1_TIME_compare(X509_get0_notAfter(x), end) > 0)
        is_complete = X509_set1_notAfter(x, end);
    if (is_complete && X509_sign(x, authority_key, EVP_sha256())) {
        *certificate = x;
        return REPLOG_OK;
    }
    X509_free(x);
    return failed(err, "making a certificate");
}

/* ---- Reading certificates */

/* Copies text from a file that may have come from anywhere, for output on a terminal. */
static void copy_text(char *to, size_t capacity, const unsigned char *from, int from_bytes) {
    size_t n = 0;
    for (; n + 1 < capacity && n < (size_t)from_bytes; n++)
        to[n] = from[n] >= ' ' && from[n] < 0x7f ? (char)from[n] : '?';
    to[n] = '\0';
}

/* Writes the entries of the subject with this NID, with commas between them. */
static void copy_entries(X509 *certificate, int nid, char *to, size_t capacity) {
    const X509_NAME *name = X509_get_subject_name(certificate);
    size_t n = 0;
    to[0] = '\0';
    for (int i = -1; (i = X509_NAME_get_index_by_NID(name, nid, i)) >= 0 && n + 2 < capacity;) {
        const ASN1_STRING *text = X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, i));
        if (n) to[n++] = ',';
        copy_text(to + n, capacity - n, ASN1_STRING_get0_data(text), ASN1_STRING_length(text));
        n += strlen(to + n);
    }
}

static void copy_host(struct certificate_subject *subject, const GENERAL_NAME *name) {
    char host[CERTIFICATE_HOST_BYTES] = "";
    int type;
    const ASN1_STRING *value = GENERAL_NAME_get0_value(name, &type);
    if (type == GEN_DNS)
        copy_text(host, sizeof host, ASN1_STRING_get0_data(value), ASN1_STRING_length(value));
    else if (type == GEN_IPADD && ASN1_STRING_length(value) == 4)
        inet_ntop(AF_INET, ASN1_STRING_get0_data(value), host, sizeof host);
    else if (type == GEN_IPADD && ASN1_STRING_length(value) == 16)
        inet_ntop(AF_INET6, ASN1_STRING_get0_data(value), host, sizeof host);
    if (host[0]) (void)certificate_add_host(subject, host);
}

void certificate_subject(X509 *certificate, struct certificate_subject *subject) {
    *subject = (struct certificate_subject){0};
    copy_entries(certificate, NID_commonName, subject->name, sizeof subject->name);
    copy_entries(certificate, NID_organizationalUnitName, subject->role, sizeof subject->role);
    if (X509_check_ca(certificate)) snprintf(subject->role, sizeof subject->role, "authority");
    GENERAL_NAMES *names = X509_get_ext_d2i(certificate, NID_subject_alt_name, NULL, NULL);
    for (int i = 0; i < sk_GENERAL_NAME_num(names); i++)
        copy_host(subject, sk_GENERAL_NAME_value(names, i));
    GENERAL_NAMES_free(names);
}

static int64_t seconds(const ASN1_TIME *time) {
    struct tm utc = {0};
    return ASN1_TIME_to_tm(time, &utc) ? (int64_t)timegm(&utc) : 0;
}

int64_t certificate_expires_s(const X509 *certificate) {
    return seconds(X509_get0_notAfter(certificate));
}

bool certificate_expires_soon(const X509 *certificate, int64_t now_s) {
    int64_t end_s = certificate_expires_s(certificate);
    int64_t third_s = (end_s - seconds(X509_get0_notBefore(certificate))) / 3;
    return end_s - now_s < (third_s < SOON_S ? third_s : SOON_S);
}
