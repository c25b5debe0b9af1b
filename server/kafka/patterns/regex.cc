#include "server/kafka/patterns/regex.h"

#include <re2/re2.h>

struct regex : RE2 {
    using RE2::RE2;
};

/* RE2J has groups of the form (?<name>...), which RE2 lacks before 2023. This removes their names.
 * The first alternatives skip quotations, escapes, classes, and a name that a '?' follows: without
 * its name, the invalid (?<n>?i) would be a flag. */
static void remove_group_names(std::string *text) {
    static const char parts[] =
        R"re((?s)(\\Q.*?(?:\\E|$)|\\.|\[\^?\]?(?:\[:\^?\w+:\]|\\.|[^\]])*\]?|\(\?<\w+>\?))re"
        R"re(|(\()\?<\w+>)re";
    if (text->find("(?<") != std::string::npos)
        (void)RE2::GlobalReplace(text, RE2(parts, RE2::Quiet), R"(\1\2)");
}

replog_status regex_new(const char *text, size_t size_bytes, int max_bytes, regex **r) try {
    *r = nullptr;
    RE2::Options options(RE2::Quiet);
    options.set_max_mem(max_bytes);
    options.set_never_capture(true);
    std::string pattern(text, size_bytes);
    remove_group_names(&pattern);
    *r = new regex(pattern, options);
    if ((*r)->error_code() == RE2::ErrorPatternTooLarge) return REPLOG_OUT_OF_RANGE;
    return (*r)->ok() ? REPLOG_OK : REPLOG_INVALID_ARGUMENT;
} catch (...) {
    return REPLOG_RESOURCE_EXHAUSTED;
}

void regex_free(regex *r) {
    delete r;
}

const char *regex_error(const regex *r) {
    return r->error().c_str();
}

size_t regex_size(const regex *r) {
    return static_cast<size_t>(r->ProgramSize());
}

replog_status regex_match(const regex *r, const char *text, size_t size_bytes) try {
    return RE2::FullMatch({text, size_bytes}, *r) ? REPLOG_OK : REPLOG_NOT_FOUND;
} catch (...) {
    return REPLOG_RESOURCE_EXHAUSTED;
}
