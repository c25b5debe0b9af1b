#include "client/cli/common/json_bytes.h"

#include <openssl/evp.h>

void json_base64(struct buffer *b, const void *data, size_t size_bytes) {
    uint8_t *text = buffer_extend(b, 2 + (size_bytes + 2) / 3 * 4);
    if (!text) return;
    text[0] = '"';
    text[1 + EVP_EncodeBlock(text + 1, data, (int)size_bytes)] = '"'; /* replaces its NUL */
}

void json_bytes_member(struct buffer *b, const char *name, const char *name_b64, const void *data,
                       size_t size_bytes) {
    bool is_utf8 = json_is_utf8(data, size_bytes);
    json_member(b, is_utf8 ? name : name_b64);
    (is_utf8 ? json_quoted : json_base64)(b, data, size_bytes);
}
