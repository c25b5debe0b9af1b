#include "client/cli/import/append_utf16.h"

static uint32_t unit_at(const struct utf16 *u, size_t at) {
    return (uint32_t)u->bytes[at + !u->is_big_endian] << 8 | u->bytes[at + u->is_big_endian];
}

static void write_utf8(struct buffer *out, uint32_t code) {
    static const uint8_t leads[] = {0, 0xc0, 0xe0, 0xf0};
    int more = (code >= 0x80) + (code >= 0x800) + (code >= 0x10000);
    buffer_u8(out, (uint8_t)(leads[more] | code >> 6 * more));
    while (more-- > 0) buffer_u8(out, (uint8_t)(0x80 | (code >> 6 * more & 0x3f)));
}

bool utf16_convert(struct utf16 *u, struct slice bytes, struct buffer *out) {
    enum { HIGH = 0xd800, LOW = 0xdc00, MASK = 0xfc00 };
    for (size_t i = 0; i < bytes.size_bytes; i++) {
        u->bytes[u->n_bytes++] = bytes.data[i];
        if (u->n_bytes % 2) continue;
        uint32_t code = unit_at(u, u->n_bytes - 2);
        bool is_second = u->n_bytes == 4;
        if (!code || is_second != ((code & MASK) == LOW)) return false;
        if ((code & MASK) == HIGH) continue;
        write_utf8(out, is_second ? 0x10000 + ((unit_at(u, 0) - HIGH) << 10) + code - LOW : code);
        u->n_bytes = 0;
    }
    return true;
}
