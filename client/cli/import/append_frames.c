#include "client/cli/import/append_frames.h"

bool frames_in_array(const struct frames *s) {
    return s->place == FRAMES_ARRAY_BEGIN || s->place == FRAMES_ARRAY;
}

static void end_line(struct frames *s) {
    *s = (struct frames){.place = frames_in_array(s) ? s->place : FRAMES_OUTSIDE,
                         .depth = s->in_string ? 0 : s->depth,
                         .record_indent = s->record_indent};
}

static enum frame_step step_in_record(struct frames *s, uint8_t byte, bool begins_line) {
    if (byte == '{' && begins_line && s->indent <= s->record_indent && !frames_in_array(s)) {
        s->depth = 1;
        return FRAME_RESTART;
    }
    s->in_string = byte == '"';
    if (byte == '{' || byte == '[') s->depth++;
    if ((byte == '}' || byte == ']') && --s->depth == 0) {
        s->has_record_end = true;
        if (!frames_in_array(s)) s->place = FRAMES_REST_OF_LINE;
    }
    return FRAME_TEXT;
}

static enum frame_step step_between_records(struct frames *s, uint8_t byte) {
    if (byte == (frames_in_array(s) ? ']' : '[')) {
        s->place = byte == '[' ? FRAMES_ARRAY_BEGIN : FRAMES_OUTSIDE;
        return FRAME_PUNCTUATION;
    }
    if (byte == ',' && s->place == FRAMES_ARRAY) return FRAME_PUNCTUATION;
    bool is_next = s->has_record_end || (s->has_junk && byte == '{');
    s->has_record_end = false;
    s->has_junk = byte != '{';
    if (byte == '{') {
        s->depth = 1;
        s->record_indent = s->indent;
        if (frames_in_array(s)) s->place = FRAMES_ARRAY;
    } else if (s->place != FRAMES_ARRAY) {
        s->place = FRAMES_REST_OF_LINE; /* also for a line like "[INFO] ..." */
    }
    return is_next ? FRAME_NEXT_ITEM : FRAME_TEXT;
}

size_t frames_pass_string(struct frames *s, const uint8_t *bytes, size_t at, size_t end) {
    for (; at < end && !s->is_escaped && bytes[at] != '"' && bytes[at] != '\n'; at++) {
        if (bytes[at] != '\\') continue;
        s->is_escaped = at + 1 == end || bytes[at + 1] == '\n';
        at += !s->is_escaped;
    }
    return at;
}

enum frame_step frames_step(struct frames *s, uint8_t byte) {
    if (byte == '\n') {
        end_line(s);
        return FRAME_LINE_END;
    }
    if (s->in_string) {
        s->in_string = s->is_escaped || byte != '"';
        s->is_escaped = !s->is_escaped && byte == '\\';
        return FRAME_TEXT;
    }
    bool begins_line = !s->has_text, is_blank = byte == ' ' || byte == '\t' || byte == '\r';
    s->indent += is_blank && begins_line;
    if (is_blank || s->place == FRAMES_REST_OF_LINE) return FRAME_TEXT;
    s->has_text = true;
    return s->depth ? step_in_record(s, byte, begins_line) : step_between_records(s, byte);
}
