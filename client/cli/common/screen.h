/* screen.h: a terminal that shows one page of text at a time. Not thread-safe. */
#ifndef CLIENT_CLI_COMMON_SCREEN_H
#define CLIENT_CLI_COMMON_SCREEN_H

#include <termios.h>

#include "base/bytes.h"

struct screen {
    bool is_open, has_keys;
    unsigned columns, rows;
    struct termios before;
};

/* Switches to the alternate screen, if stdout is a terminal that has one. Zero `s` first. */
void screen_open(struct screen *s);
/* Restores the terminal, if the screen is open. */
void screen_close(struct screen *s);
/* Updates the size. Returns true if it has changed. */
bool screen_measure(struct screen *s);
/* Replaces the page with lines of text, and clips these. The first paragraph gets the SGR
 * attributes `style`. */
void screen_draw(const struct screen *s, const struct buffer *text, const char *style);
/* Waits for a key, also if the screen is not open. Returns 0 after the timeout or a signal. */
char screen_wait_key(struct screen *s, int timeout_ms);
/* Replaces control characters other than the newline with '?', in text that servers have sent. */
void screen_sanitize(struct buffer *text);

#endif
