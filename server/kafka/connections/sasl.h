/* sasl.h: the login with a token. */
#ifndef SERVER_KAFKA_CONNECTIONS_SASL_H
#define SERVER_KAFKA_CONNECTIONS_SASL_H

#include "server/kafka/connections/state.h"

step_fn sasl_handshake_begin, sasl_authenticate_begin;
/* Takes the frame that follows SaslHandshake 0. Returns false if its token is wrong. */
bool sasl_take_bare(struct connection *c, struct slice frame);

#endif
