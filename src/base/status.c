/* Names of statuses (replog/status.h). */
#include "replog/status.h"

const char *replog_status_name(replog_status status) {
    switch (status) {
#define STATUS_NAME(name, code, text)                                                              \
    case REPLOG_##name:                                                                            \
        return #name;
        REPLOG_STATUS_TABLE(STATUS_NAME)
#undef STATUS_NAME
    }
    return "UNKNOWN";
}

const char *replog_status_text(replog_status status) {
    switch (status) {
#define STATUS_TEXT(name, code, text)                                                              \
    case REPLOG_##name:                                                                            \
        return text;
        REPLOG_STATUS_TABLE(STATUS_TEXT)
#undef STATUS_TEXT
    }
    return "an error without a code";
}
