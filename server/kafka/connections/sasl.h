/* sasl.h: the login with a password or a token. */
#ifndef SERVER_KAFKA_CONNECTIONS_SASL_H
#define SERVER_KAFKA_CONNECTIONS_SASL_H

#include "server/kafka/connections/state.h"

enum { SASL_AUTHENTICATE_KEY = 36 };
step_fn sasl_handshake_begin, sasl_authenticate_begin;
/* Frees the state of an unfinished login. */
void sasl_free(struct connection *c);

#endif
