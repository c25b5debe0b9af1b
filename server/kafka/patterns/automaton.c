/* The states are a program with relative jumps, so a repetition can copy a part of it. Names have
 * no line breaks, and only a whole match counts. So all flags but (?i) have no effect, nor has the
 * greed of a repetition. */
#include "server/kafka/patterns/automaton.h"

#include <ctype.h>
#include <stdlib.h>

#include "base/array.h"
#include "record/topic_names.h"
#include "server/kafka/patterns/char_set.h"

enum {
    MAX_COUNT = 1000, /* of a repetition in RE2J */
    /* Further rounds of a repetition match no character of a name, and so change nothing. */
    ENOUGH_COUNT = TOPICS_MAX_NAME_BYTES + 1,
    ENDLESS = MAX_COUNT + 2,
    MAX_WRITES = 1 << 22 /* of states, including those that are moved or dropped */
};
#define NOWHERE SIZE_MAX

enum op { OP_CHAR, OP_FORK, OP_JUMP, OP_BEGIN, OP_END, OP_BOUNDARY, OP_NO_BOUNDARY, OP_MATCH };
struct state {
    enum op op;
    int32_t jump; /* a fork goes on both there and at the next state */
    struct char_set chars;
};

struct automaton {
    struct state *states;
    size_t n, capacity;
    /* For a match; each array has n items, in the allocation of `visits`. */
    size_t *visits; /* the last round in which each state was reached */
    size_t *reached, *waiting;
    size_t round, n_reached;
};

/* ---- Compiling */

/* An open parenthesis, or the whole pattern. All numbers are indexes of states. */
struct level {
    size_t first, branch; /* where it begins, and where its last alternative does */
    size_t exit; /* the jump after the alternative before that; it links to the one before */
    bool folded; /* (?i) before the parenthesis */
};

struct compiler {
    struct automaton *a;
    struct cursor text;
    struct level *levels;
    size_t n_levels, capacity, n_writes;
    size_t atom; /* the first state of what a repetition would repeat */
    bool folds;
    replog_status status; /* for other faults than those of the text */
};

static int32_t distance(size_t from, size_t to) {
    return (int32_t)to - (int32_t)from;
}

static void insert(struct compiler *c, size_t at, struct state state) {
    struct automaton *a = c->a;
    if (c->status) return;
    c->n_writes += 1 + a->n - at;
    if (a->n == AUTOMATON_MAX_STATES || c->n_writes > MAX_WRITES)
        c->status = REPLOG_INVALID_ARGUMENT;
    else if (!ARRAY_GROW(a->states, a->n, a->capacity))
        c->status = REPLOG_RESOURCE_EXHAUSTED;
    if (c->status) return;
    memmove(a->states + at + 1, a->states + at, (a->n++ - at) * sizeof state);
    a->states[at] = state;
}

static void add_jump(struct compiler *c, enum op op, size_t to) {
    insert(c, c->a->n, (struct state){op, .jump = distance(c->a->n, to)});
}

static void add_atom(struct compiler *c, enum op op, struct char_set chars) {
    c->atom = c->a->n;
    insert(c, c->a->n, (struct state){op, .chars = chars});
}

/* Repeats the last atom. An optional round is a fork to the end, and a copy of the atom. */
static void repeat(struct compiler *c, size_t least, size_t most) {
    struct automaton *a = c->a;
    size_t first = c->atom, size = a->n - first;
    least = min_u64(least, ENOUGH_COUNT);
    size_t n_rounds = most >= ENOUGH_COUNT ? max_u64(least, 1) : most;
    size_t end = first + n_rounds * size + (n_rounds - least) + (most >= ENOUGH_COUNT);
    if (n_rounds == 0) a->n = first;
    if (n_rounds == 0 || size == 0) return;
    if (least == 0) insert(c, first, (struct state){OP_FORK, .jump = distance(first, end)});
    first += least == 0;
    for (size_t round = 1; round < n_rounds && !c->status; round++) {
        if (round >= least) add_jump(c, OP_FORK, end);
        for (size_t i = 0; i < size && !c->status; i++) insert(c, a->n, a->states[first + i]);
    }
    if (most >= ENOUGH_COUNT) add_jump(c, OP_FORK, a->n - size);
}

static void open_level(struct compiler *c) {
    if (ARRAY_GROW(c->levels, c->n_levels, c->capacity))
        c->levels[c->n_levels++] = (struct level){c->a->n, c->a->n, NOWHERE, c->folds};
    else
        c->status = REPLOG_RESOURCE_EXHAUSTED;
    c->atom = NOWHERE;
}

static void add_branch(struct compiler *c) {
    struct level *l = &c->levels[c->n_levels - 1];
    insert(c, l->branch, (struct state){OP_FORK, .jump = distance(l->branch, c->a->n + 2)});
    add_jump(c, OP_JUMP, l->exit == NOWHERE ? c->a->n : l->exit);
    l->exit = c->a->n - 1;
    l->branch = c->a->n;
    c->atom = NOWHERE;
}

static void close_level(struct compiler *c) {
    const struct level l = c->levels[--c->n_levels];
    for (size_t at = l.exit; at != NOWHERE;) {
        int32_t link = c->a->states[at].jump;
        c->a->states[at].jump = distance(at, c->a->n);
        at = link ? at - (size_t)-link : NOWHERE;
    }
    c->atom = l.first;
    c->folds = l.folded;
}

static bool is_word(int c) {
    return c == '_' || (c < 128 && isalnum(c));
}

/* Returns the next byte, or 0 at the end. */
static int peek(const struct cursor *text) {
    return text->offset < text->size_bytes ? text->data[text->offset] : 0;
}

/* Parses the text after "(?": the name of a group, or flags. */
static void take_options(struct compiler *c) {
    struct cursor *text = &c->text;
    if (char_set_skip(text, "P<") || char_set_skip(text, "<")) {
        text->failed |= !is_word(peek(text));
        while (is_word(peek(text))) text->offset++;
        text->failed |= !char_set_skip(text, ">");
        open_level(c);
        return;
    }
    bool folds = c->folds, clears = false;
    for (; peek(text) && strchr(clears ? "imsU" : "imsU-", peek(text)); text->offset++) {
        clears |= peek(text) == '-';
        if (peek(text) == 'i') folds = !clears;
    }
    text->failed |= text->data[text->offset - 1] == '-';
    if (char_set_skip(text, ":"))
        open_level(c);
    else
        text->failed |= !char_set_skip(text, ")");
    c->folds = folds;
}

/* Takes a number without leading zeros. Any excessive one becomes MAX_COUNT + 1. */
static bool take_count(struct cursor *text, size_t *count) {
    size_t first = text->offset;
    for (*count = 0; isdigit(peek(text)); text->offset++)
        *count = min_u64(*count * 10 + (size_t)(peek(text) - '0'), MAX_COUNT + 1);
    return text->offset == first + 1 || (text->offset > first && text->data[first] != '0');
}

/* Takes a repetition, or returns false. A '{' that begins none is an ordinary character. */
static bool take_repetition(struct cursor *text, size_t *least, size_t *most) {
    struct cursor ahead = *text;
    *least = peek(text) == '+';
    *most = peek(text) == '?' ? 1 : ENDLESS;
    if (char_set_skip(text, "*") || char_set_skip(text, "+") || char_set_skip(text, "?"))
        return true;
    if (!char_set_skip(&ahead, "{") || !take_count(&ahead, least)) return false;
    if (!char_set_skip(&ahead, ","))
        *most = *least;
    else if (peek(&ahead) != '}' && !take_count(&ahead, most))
        return false;
    if (!char_set_skip(&ahead, "}")) return false;
    *text = ahead;
    text->failed |= *least > min_u64(*most, MAX_COUNT) || *most == MAX_COUNT + 1;
    return true;
}

static bool take_assertion(struct compiler *c) {
    static const struct {
        const char *text;
        enum op op;
    } rows[] = {{"^", OP_BEGIN}, {"\\A", OP_BEGIN},    {"$", OP_END},
                {"\\z", OP_END}, {"\\b", OP_BOUNDARY}, {"\\B", OP_NO_BOUNDARY}};
    for (size_t i = 0; i < sizeof rows / sizeof *rows; i++) {
        if (!char_set_skip(&c->text, rows[i].text)) continue;
        add_atom(c, rows[i].op, (struct char_set){0});
        return true;
    }
    return false;
}

/* Takes any item but a repetition. */
static void take_item(struct compiler *c) {
    struct cursor *text = &c->text;
    if (char_set_skip(text, "(?")) {
        take_options(c);
    } else if (char_set_skip(text, "(")) {
        open_level(c);
    } else if (char_set_skip(text, "|")) {
        add_branch(c);
    } else if (c->n_levels > 1 && char_set_skip(text, ")")) {
        close_level(c);
    } else if (char_set_skip(text, "\\Q")) {
        while (text->offset < text->size_bytes && !char_set_skip(text, "\\E"))
            add_atom(c, OP_CHAR, char_set_take_literal(text, c->folds));
    } else if (!take_assertion(c)) {
        text->failed |= peek(text) == ')';
        add_atom(c, OP_CHAR, char_set_take(text, c->folds));
    }
}

/* No repetition may directly follow another one, or a literal '{'. */
static replog_status compile(struct compiler *c) {
    struct cursor *text = &c->text;
    open_level(c);
    for (bool has_repeated = false;
         text->offset < text->size_bytes && !text->failed && !c->status;) {
        size_t least, most;
        if (!take_repetition(text, &least, &most)) {
            has_repeated = peek(text) == '{';
            take_item(c);
            continue;
        }
        (void)char_set_skip(text, "?");
        text->failed |= has_repeated || c->atom == NOWHERE;
        if (!text->failed) repeat(c, least, most);
        has_repeated = true;
    }
    if (c->status) return c->status;
    if (text->failed || c->n_levels > 1) return REPLOG_NOT_FOUND;
    close_level(c);
    add_atom(c, OP_MATCH, (struct char_set){0});
    return c->status;
}

replog_status automaton_new(struct slice text, struct automaton **automaton) {
    struct automaton *a = *automaton = calloc(1, sizeof *a);
    struct compiler c = {a, .text = {.data = text.data, .size_bytes = text.size_bytes}};
    replog_status status = a ? compile(&c) : REPLOG_RESOURCE_EXHAUSTED;
    free(c.levels);
    if (status) return status;
    if (!(a->visits = calloc(3 * a->n, sizeof *a->visits))) return REPLOG_RESOURCE_EXHAUSTED;
    a->reached = a->visits + a->n;
    a->waiting = a->reached + a->n;
    return REPLOG_OK;
}

void automaton_free(struct automaton *a) {
    if (!a) return;
    free(a->states);
    free(a->visits);
    free(a);
}

/* ---- Matching. Each position in the name has a round. */

static void reach(struct automaton *a, size_t state) {
    if (a->visits[state] != a->round) a->reached[a->n_reached++] = state;
    a->visits[state] = a->round;
}

/* Follows all moves that take no character. Returns the number of states that wait for one. */
static size_t spread(struct automaton *a, struct slice name, size_t at) {
    bool is_boundary =
        (at > 0 && is_word(name.data[at - 1])) != (at < name.size_bytes && is_word(name.data[at]));
    const bool passes[OP_MATCH + 1] = {[OP_FORK] = true,
                                       [OP_BEGIN] = at == 0,
                                       [OP_END] = at == name.size_bytes,
                                       [OP_BOUNDARY] = is_boundary,
                                       [OP_NO_BOUNDARY] = !is_boundary};
    size_t n_waiting = 0;
    for (size_t i = 0; i < a->n_reached; i++) {
        size_t index = a->reached[i];
        const struct state *s = &a->states[index];
        if (s->op == OP_CHAR) a->waiting[n_waiting++] = index;
        if (passes[s->op]) reach(a, index + 1);
        if (s->jump) reach(a, (size_t)((int64_t)index + s->jump));
    }
    return n_waiting;
}

bool automaton_matches(struct automaton *a, struct slice name, size_t *n_steps) {
    a->round++;
    a->n_reached = 0;
    reach(a, 0);
    for (size_t at = 0; a->n_reached > 0; at++) {
        size_t n_waiting = spread(a, name, at);
        *n_steps += a->n_reached;
        if (at == name.size_bytes) return a->visits[a->n - 1] == a->round;
        a->round++;
        a->n_reached = 0;
        for (size_t i = 0; i < n_waiting; i++)
            if (char_set_has(&a->states[a->waiting[i]].chars, name.data[at]))
                reach(a, a->waiting[i] + 1);
    }
    return false;
}
