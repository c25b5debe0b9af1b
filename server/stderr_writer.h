/* stderr_writer.h: writes the log lines on a thread of its own, so that a blocked stderr never
 * stops the member. If too many lines wait, further ones are dropped and counted. */
#ifndef SERVER_STDERR_WRITER_H
#define SERVER_STDERR_WRITER_H

/* Takes over the output of base/logger.h. Called once, before other threads log. If the thread
 * cannot be started, lines are written directly as before. log_flush waits for up to a second. */
void stderr_writer_start(void);

#endif
