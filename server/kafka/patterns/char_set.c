#include "server/kafka/patterns/char_set.h"

#include <ctype.h>

#include "base/json.h"

enum {
    LONG_S = 0x17f, /* these two letters are cases of S and K */
    KELVIN = 0x212a,
    REPLACEMENT = 0xfffd,
    LAST_CHAR = 0x10ffff,
    NAME_BYTES = 256 /* bounds the search for the end of a class's name */
};

/* Each pair of characters in `ranges` has the ends of a range. */
struct named_class {
    const char *name, *ranges;
};
static const struct named_class posix_classes[] = {{"alnum", "09AZaz"},
                                                   {"alpha", "AZaz"},
                                                   {"ascii", "\x01\x7f"},
                                                   {"blank", "\t\t  "},
                                                   {"cntrl", "\x01\x1f\x7f\x7f"},
                                                   {"digit", "09"},
                                                   {"graph", "!~"},
                                                   {"lower", "az"},
                                                   {"print", " ~"},
                                                   {"punct", "!/:@[`{~"},
                                                   {"space", "\t\r  "},
                                                   {"upper", "AZ"},
                                                   {"word", "09AZaz__"},
                                                   {"xdigit", "09AFaf"},
                                                   {NULL, NULL}};
/* These ranges, and the list of empty classes, consider only the characters of topics. */
static const struct named_class unicode_classes[] = {
    {"Any", "!~"}, {"Common", "-.09__"}, {"L", "AZaz"}, {"Latin", "AZaz"}, {"Ll", "az"},
    {"Lu", "AZ"},  {"N", "09"},          {"Nd", "09"},  {"P", "-.__"},     {"Pc", "__"},
    {"Pd", "--"},  {"Po", ".."},         {NULL, NULL}};
static const char empty_classes[] =
    "C Cc Cf Co Cs Lm Lo Lt M Mc Me Mn Nl No Pe Pf Pi Ps S Sc Sk Sm So Z Zl Zp Zs Arabic Armenian "
    "Avestan Balinese Bamum Batak Bengali Bopomofo Brahmi Braille Buginese Buhid "
    "Canadian_Aboriginal Carian Cham Cherokee Coptic Cuneiform Cypriot Cyrillic Deseret Devanagari "
    "Egyptian_Hieroglyphs Ethiopic Georgian Glagolitic Gothic Greek Gujarati Gurmukhi Han Hangul "
    "Hanunoo Hebrew Hiragana Imperial_Aramaic Inherited Inscriptional_Pahlavi "
    "Inscriptional_Parthian Javanese Kaithi Kannada Katakana Kayah_Li Kharoshthi Khmer Lao Lepcha "
    "Limbu Linear_B Lisu Lycian Lydian Malayalam Mandaic Meetei_Mayek Mongolian Myanmar "
    "New_Tai_Lue Nko Ogham Ol_Chiki Old_Italic Old_Persian Old_South_Arabian Old_Turkic Oriya "
    "Osmanya Phags_Pa Phoenician Rejang Runic Samaritan Saurashtra Shavian Sinhala Sundanese "
    "Syloti_Nagri Syriac Tagalog Tagbanwa Tai_Le Tai_Tham Tai_Viet Tamil Telugu Thaana Thai "
    "Tibetan Tifinagh Ugaritic Unknown Vai Yi ";

/* ---- Sets */

static void add_char(struct char_set *set, uint32_t c, bool folds) {
    set->bits[c / 64] |= UINT64_C(1) << c % 64;
    if (folds && isalpha((int)c)) set->bits[1] |= UINT64_C(1) << (c ^ 0x20) % 64;
}

static void add_range(struct char_set *set, uint32_t low, uint32_t high, bool folds) {
    for (uint32_t c = low; c <= high && c < 128; c++) add_char(set, c, folds);
    if (folds && low <= LONG_S && LONG_S <= high) add_char(set, 's', true);
    if (folds && low <= KELVIN && KELVIN <= high) add_char(set, 'k', true);
}

/* A class is folded before it is negated. */
static void add_class(struct char_set *set, const char *ranges, bool negates, bool folds) {
    struct char_set class = {0};
    for (; *ranges; ranges += 2) add_range(&class, (uint8_t)ranges[0], (uint8_t)ranges[1], folds);
    for (size_t i = 0; i < 2; i++) set->bits[i] |= negates ? ~class.bits[i] : class.bits[i];
}

/* ---- Characters */

static struct slice rest_of(const struct cursor *text) {
    return (struct slice){text->data + text->offset, text->size_bytes - text->offset};
}

bool char_set_skip(struct cursor *text, const char *prefix) {
    const struct slice rest = rest_of(text);
    size_t n = strlen(prefix);
    if (n > rest.size_bytes || memcmp(rest.data, prefix, n) != 0) return false;
    text->offset += n;
    return true;
}

/* Decodes one character of UTF-8. */
static uint32_t take_char(struct cursor *text) {
    const struct slice rest = rest_of(text);
    text->failed |= rest.size_bytes == 0;
    if (text->failed) return 0;
    size_t n = json_char_bytes(rest.data, rest.size_bytes);
    text->offset += max_u64(n, 1);
    if (n <= 1) return n ? rest.data[0] : REPLACEMENT;
    uint32_t c = rest.data[0] & (0x7fu >> n);
    for (size_t i = 1; i < n; i++) c = c << 6 | (rest.data[i] & 0x3f);
    return c;
}

/* Takes between `least` and `most` digits. */
static uint32_t take_digits(struct cursor *text, uint32_t base, size_t least, size_t most) {
    const struct slice rest = rest_of(text);
    uint32_t c = 0;
    size_t n = 0;
    for (; n < min_u64(most, rest.size_bytes) && isxdigit(rest.data[n]) && c <= LAST_CHAR; n++) {
        uint32_t digit = (rest.data[n] & 0xfu) + (isdigit(rest.data[n]) ? 0 : 9);
        if (digit >= base) break;
        c = c * base + digit;
    }
    text->offset += n;
    text->failed |= n < least || c > LAST_CHAR;
    return c;
}

/* Takes a character or its escape. A single digit other than 0 would be a back reference. */
static uint32_t take_escaped(struct cursor *text) {
    static const char letters[] = "afnrtv", controls[] = "\a\f\n\r\t\v";
    if (!char_set_skip(text, "\\")) return take_char(text);
    if (char_set_skip(text, "x{")) {
        uint32_t c = take_digits(text, 16, 1, SIZE_MAX);
        text->failed |= !char_set_skip(text, "}");
        return c;
    }
    if (char_set_skip(text, "x")) return take_digits(text, 16, 2, 2);
    const struct slice rest = rest_of(text);
    if (rest.size_bytes > 0 && isdigit(rest.data[0]))
        return take_digits(text, 8, rest.data[0] == '0' ? 1 : 2, 3);
    uint32_t c = take_char(text);
    if (c >= 128 || !isalpha((int)c)) return c;
    const char *letter = strchr(letters, (int)c);
    text->failed |= !letter;
    return letter ? (uint8_t)controls[letter - letters] : 0;
}

/* ---- Classes */

/* Takes the name before `end`, and `end` itself. Returns null, and takes nothing, without one. */
static struct slice take_until(struct cursor *text, const char *end) {
    const struct slice rest = rest_of(text);
    const uint8_t *found =
        memmem(rest.data, min_u64(rest.size_bytes, NAME_BYTES), end, strlen(end));
    if (!found) return (struct slice){0};
    text->offset += (size_t)(found - rest.data) + strlen(end);
    return (struct slice){rest.data, (size_t)(found - rest.data)};
}

static bool is_empty_class(struct slice name) {
    for (const char *at = empty_classes; *at; at = strchr(at, ' ') + 1)
        if (slice_compare(name, (struct slice){(const uint8_t *)at, strcspn(at, " ")}) == 0)
            return true;
    return false;
}

/* Returns false if the table lacks the name. A '^' before it negates the class once more. */
static bool add_named(struct char_set *set, const struct named_class *table, struct slice name,
                      bool negates, bool folds) {
    if (name.size_bytes > 0 && name.data[0] == '^') {
        name = (struct slice){name.data + 1, name.size_bytes - 1};
        negates = !negates;
    }
    const struct named_class *row = table;
    while (row->name && slice_compare(name, slice_of_text(row->name)) != 0) row++;
    add_class(set, row->name ? row->ranges : "", negates, folds);
    return row->name || (table == unicode_classes && is_empty_class(name));
}

/* Takes an escape such as \d or \p{Lu}. Returns false if the text begins with none. */
static bool take_class_escape(struct cursor *text, bool folds, struct char_set *set) {
    const struct slice rest = rest_of(text);
    if (rest.size_bytes < 2 || rest.data[0] != '\\') return false;
    int letter = tolower(rest.data[1]);
    bool negates = letter != rest.data[1];
    if (letter != 'd' && letter != 's' && letter != 'w' && letter != 'p') return false;
    text->offset += 2;
    if (letter != 'p') {
        add_class(set,
                  letter == 'd'   ? "09"
                  : letter == 'w' ? "09AZaz__"
                                  : "\t\n\f\r  ",
                  negates, folds);
        return true;
    }
    struct slice name = {rest.data + 2, rest.size_bytes > 2};
    if (char_set_skip(text, "{"))
        name = take_until(text, "}");
    else
        text->offset += name.size_bytes;
    text->failed |= !add_named(set, unicode_classes, name, negates, folds);
    return true;
}

/* Takes a class such as [:alpha:]. Without a ":]", the text has ordinary characters. */
static bool take_posix_class(struct cursor *text, bool folds, struct char_set *set) {
    struct cursor ahead = *text;
    if (!char_set_skip(&ahead, "[:")) return false;
    const struct slice name =
        char_set_skip(&ahead, "]") ? slice_of_text("") : take_until(&ahead, ":]");
    if (!name.data) return false;
    *text = ahead;
    text->failed |= !add_named(set, posix_classes, name, false, folds);
    return true;
}

/* Parses a class after '['. A '-' that cannot form a range is a character, as in [\w-.]. */
static struct char_set take_brackets(struct cursor *text, bool folds) {
    struct char_set set = {0};
    bool negates = char_set_skip(text, "^");
    do {
        if (take_posix_class(text, folds, &set) || take_class_escape(text, folds, &set)) continue;
        uint32_t low = take_escaped(text), high = low;
        struct cursor ahead = *text;
        if (!char_set_skip(&ahead, "-]") && char_set_skip(text, "-")) high = take_escaped(text);
        text->failed |= high < low;
        add_range(&set, low, high, folds);
    } while (!text->failed && !char_set_skip(text, "]"));
    return negates ? (struct char_set){{~set.bits[0], ~set.bits[1]}} : set;
}

static struct char_set set_of(uint32_t c, bool folds) {
    struct char_set set = {0};
    add_range(&set, c, c, folds);
    return set;
}

struct char_set char_set_take(struct cursor *text, bool folds) {
    struct char_set set = {0};
    if (char_set_skip(text, ".")) return (struct char_set){{UINT64_MAX, UINT64_MAX}};
    if (char_set_skip(text, "[")) return take_brackets(text, folds);
    return take_class_escape(text, folds, &set) ? set : set_of(take_escaped(text), folds);
}

struct char_set char_set_take_literal(struct cursor *text, bool folds) {
    return set_of(take_char(text), folds);
}
