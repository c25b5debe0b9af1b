#include "client/cli/common/screen.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <unistd.h>

#include "client/cli/common/terminal.h"

void screen_open(struct screen *s) {
    const char *term = getenv("TERM");
    if (!isatty(STDOUT_FILENO) || !term || strcmp(term, "dumb") == 0) return;
    s->is_open = true;
    s->has_keys = tcgetattr(STDIN_FILENO, &s->before) == 0;
    struct termios raw = s->before;
    raw.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
    raw.c_cc[VMIN] = 1;
    raw.c_cc[VSUSP] = raw.c_cc[VQUIT] = _POSIX_VDISABLE; /* they would bypass screen_close */
    if (s->has_keys) tcsetattr(STDIN_FILENO, TCSANOW, &raw);
    screen_measure(s);
    fputs("\033[?1049h\033[?25l", terminal_raw(stdout));
}

void screen_close(struct screen *s) {
    if (!s->is_open) return;
    fputs("\033[?25h\033[?1049l", terminal_raw(stdout));
    fflush(terminal_raw(stdout));
    if (s->has_keys) tcsetattr(STDIN_FILENO, TCSAFLUSH, &s->before);
    s->is_open = s->has_keys = false;
}

bool screen_measure(struct screen *s) {
    struct winsize size;
    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) != 0 || !size.ws_col || !size.ws_row)
        size = (struct winsize){.ws_row = 24, .ws_col = 80};
    bool has_changed = size.ws_col != s->columns || size.ws_row != s->rows;
    s->columns = size.ws_col;
    s->rows = size.ws_row;
    return has_changed;
}

void screen_draw(const struct screen *s, const struct buffer *text, const char *style) {
    FILE *out = terminal_raw(stdout);
    size_t at = 0;
    fprintf(out, "\033[%sm", getenv("NO_COLOR") ? "1" : style);
    for (unsigned row = 1; row <= s->rows; row++, at++) {
        unsigned column = 0;
        fprintf(out, "\033[%u;1H\033[K", row);
        for (; at < text->size_bytes && text->data[at] != '\n'; at++, column++) {
            uint8_t c = text->data[at];
            if (column < s->columns) putc(c >= ' ' && c <= '~' ? c : '?', out);
        }
        if (column == 0 || row == s->rows) fputs("\033[m", out);
    }
    fflush(out);
}

char screen_wait_key(struct screen *s, int timeout_ms) {
    struct pollfd input = {.fd = s->has_keys ? STDIN_FILENO : -1, .events = POLLIN};
    char key = 0;
    if (poll(&input, 1, timeout_ms) > 0 && read(STDIN_FILENO, &key, 1) != 1 &&
        (input.revents & POLLHUP))
        s->has_keys = false;
    return key;
}

void screen_sanitize(struct buffer *text) {
    for (size_t i = 0; i < text->size_bytes; i++) {
        uint8_t *c = &text->data[i];
        bool is_c1 = *c == 0xc2 && i + 1 < text->size_bytes && c[1] >= 0x80 && c[1] < 0xa0;
        if (is_c1) c[1] = '?';
        if (is_c1 || *c == 0x7f || (*c < ' ' && *c != '\n')) *c = '?';
    }
}
