#include "client/cli/import/append_names.h"

#include <ctype.h>

#include "client/cli/common/typo.h"

const char *const field_names[N_FIELDS] = {
    "op",           "key",        "key_b64", "value",        "value_b64",  "ends_batch",
    "seq",          "as_of_seq",  "log",     "if",           "headers",    "event_time_ms",
    "ttl_ms",       "delay_ms",   "at_ms",   "empty_key",    "null_value", "timer",
    "txn_step",     "expires_us", "time_us", "omits_timers", "name",       "name_b64",
    "partition",    "offset",     "payload", "ts",           "timestamp",  "key_error",
    "payload_error"};

enum { WORD_BYTES = 32 };

static bool is_spelling(struct slice name, const char *field) {
    size_t at = 0;
    for (; *field && at < name.size_bytes; field++) {
        if (*field == '_')
            at += name.data[at] == '_' || name.data[at] == '-';
        else if (tolower(name.data[at++]) != *field)
            return false;
    }
    return !*field && at == name.size_bytes;
}

enum field field_named(struct slice name) {
    enum field f = 0;
    int first = name.size_bytes ? tolower(name.data[0]) : 0;
    while (f < N_FIELDS && !(first == *field_names[f] && is_spelling(name, field_names[f]))) f++;
    return f;
}

/* Writes the letters and digits of a name in lower case. Returns false for an unusual name. */
static bool to_word(struct slice name, char word[WORD_BYTES]) {
    if (name.size_bytes >= WORD_BYTES) return false;
    for (size_t i = 0; i < name.size_bytes; i++) {
        if (name.data[i] < ' ' || name.data[i] > '~') return false;
        if (isalnum(name.data[i])) *word++ = (char)tolower(name.data[i]);
    }
    *word = '\0';
    return true;
}

/* Returns true if `word` is in a list in which a space follows each item. */
static bool is_among(const char *word, const char *list) {
    size_t n = strlen(word);
    for (; *list; list = strchr(list, ' ') + 1)
        if (strncmp(list, word, n) == 0 && list[n] == ' ') return true;
    return false;
}

static bool is_unit(const char *ending) {
    return !*ending || is_among(ending, "at atms in inms s sec secs seconds ms msec millis "
                                        "milliseconds us ns min minutes hours days ");
}

bool field_marks_delete(struct slice name, struct slice text) {
    char word[WORD_BYTES] = "", value[WORD_BYTES] = "";
    if (!to_word(name, word)) return false;
    if (is_among(word, "deleted isdeleted isdelete removed tombstone istombstone "))
        return !to_word(text, value) || (*value && !is_among(value, "false f no n 0 "));
    return is_among(word,
                    "action type event eventtype eventname optype operationtype changetype ") &&
           to_word(text, value) && is_among(value, "delete deleted del remove removed tombstone ");
}

bool is_column_title(struct slice cell) {
    static const char words[] =
        "account address age amount at category city code color cost count country created "
        "currency customer data date description email first full id isbn item key label last "
        "login mail message name no number order phone plan price product qty quantity role score "
        "sku state status stock text time timestamp title total type unit updated url user uuid "
        "val value zip ";
    char word[WORD_BYTES] = "", head[WORD_BYTES] = "";
    if (!to_word(cell, word)) return false;
    for (size_t n = 0; word[n]; n++) {
        head[n] = word[n];
        if (is_among(head, words) && (!word[n + 1] || is_among(word + n + 1, words))) return true;
    }
    return false;
}

enum field field_resembling(struct slice name) {
    enum { EXACT = 0, TYPO = 1, UNIT = 2 }; /* the permitted differences from a word */
    static const struct {
        const char *word;
        enum field field;
        int differences;
    } near[] = {{"ttlms", TTL_MS, TYPO},
                {"ttl", TTL_MS, UNIT},
                {"timetolive", TTL_MS, UNIT},
                {"expiresus", EXPIRES_US, TYPO},
                {"expires", TTL_MS, UNIT},
                {"expire", TTL_MS, UNIT},
                {"expiry", TTL_MS, UNIT},
                {"expiration", TTL_MS, UNIT},
                {"expirationtime", TTL_MS, UNIT},
                {"expirationdate", TTL_MS, EXACT},
                {"expiretime", TTL_MS, UNIT},
                {"expirytime", TTL_MS, UNIT},
                {"expirydate", TTL_MS, EXACT},
                {"delayms", DELAY_MS, TYPO},
                {"delay", DELAY_MS, TYPO | UNIT},
                {"atms", AT_MS, TYPO},
                {"at", AT_MS, UNIT},
                {"due", AT_MS, UNIT},
                {"runat", AT_MS, UNIT},
                {"eventtimems", EVENT_TIME_MS, TYPO},
                {"eventtime", EVENT_TIME_MS, TYPO | UNIT},
                {"time", EVENT_TIME_MS, EXACT},
                {"timems", EVENT_TIME_MS, EXACT},
                {"timestamp", EVENT_TIME_MS, UNIT},
                {"headers", HEADERS, TYPO},
                {"endsbatch", ENDS_BATCH, TYPO},
                {"emptykey", EMPTY_KEY, TYPO},
                {"nullvalue", NULL_VALUE, TYPO},
                {"if", IF, EXACT},
                {"ifseq", IF, TYPO},
                {"ifabsent", IF, TYPO},
                {"conditions", IF, TYPO},
                {"key", KEY, TYPO},
                {"messagekey", KEY, EXACT},
                {"recordkey", KEY, EXACT},
                {"partitionkey", KEY, EXACT},
                {"keybase64", KEY_B64, EXACT},
                {"op", OP, EXACT},
                {"operation", OP, EXACT},
                {"delete", OP, EXACT},
                {"log", LOG, EXACT},
                {"logs", LOG, EXACT},
                {"logname", LOG, EXACT}};
    char word[WORD_BYTES] = "";
    if (!to_word(name, word)) return N_FIELDS;
    for (size_t i = 0; i < sizeof near / sizeof near[0]; i++) {
        /* Saves time: despite a typo, one of the first two letters is among those of the word. */
        const char *w = near[i].word;
        if (word[0] != w[0] && word[0] != w[1] && word[1] != w[0] && word[1] != w[1]) continue;
        size_t n = strlen(w);
        if ((near[i].differences & TYPO) && is_typo(word, w)) return near[i].field;
        if (strncmp(word, w, n) == 0 && (near[i].differences & UNIT ? is_unit(word + n) : !word[n]))
            return near[i].field;
    }
    return N_FIELDS;
}
