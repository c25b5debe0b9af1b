#include "client/lib/jobs/stop_signals.h"

#include <signal.h>
#include <stdatomic.h>
#include <unistd.h>

#include "base/thread.h"

enum { N_SIGNALS = 2 };
static const int numbers[N_SIGNALS] = {SIGTERM, SIGINT};

static atomic_bool has_arrived;
static _Atomic pid_t owner;
static struct mutex mu = MUTEX_INITIALIZER; /* guards the next two */
static unsigned n_runners;
static struct sigaction replaced[N_SIGNALS];

static void on_signal(int number) {
    if (getpid() == owner && !atomic_exchange(&has_arrived, true)) return;
    (void)signal(number, SIG_DFL);
    (void)raise(number);
}

void stop_signals_begin(void) {
    const struct sigaction action = {.sa_handler = on_signal, .sa_flags = SA_RESTART};
    mutex_lock(&mu);
    if (n_runners == 0 || owner != getpid()) has_arrived = false;
    owner = getpid();
    if (n_runners++ == 0)
        for (int i = 0; i < N_SIGNALS; i++) (void)sigaction(numbers[i], &action, &replaced[i]);
    mutex_unlock(&mu);
}

bool stop_signals_arrived(void) {
    return has_arrived;
}

void stop_signals_end(void) {
    mutex_lock(&mu);
    if (--n_runners == 0)
        for (int i = 0; i < N_SIGNALS; i++) (void)sigaction(numbers[i], &replaced[i], NULL);
    mutex_unlock(&mu);
}
