/* Requests for lists that replog does not have: ACLs, quotas and SCRAM users. The requests that
 * would change them are not offered. */
#include "server/kafka/admin/handlers.h"
#include "server/kafka/connections/request.h"

/* An empty list would claim that nobody has rights, and SECURITY_DISABLED that everybody has. */
enum step describe_acls_begin(struct request *r) {
    struct kafka_describe_acls_reply *out = r->out;
    out->error_code = r->s->access ? KAFKA_INVALID_REQUEST : KAFKA_SECURITY_DISABLED;
    out->error_message = slice_of_text(
        r->s->access
            ? "this cluster has access rules instead of ACLs: see the access file of a member, and the certificates of the clients"
            : "this cluster has no TLS, and so no access rules");
    return STEP_DONE;
}

enum step describe_client_quotas_begin(struct request *r) {
    (void)r; /* the reply begins as an empty list */
    return STEP_DONE;
}

enum step describe_user_scram_credentials_begin(struct request *r) {
    const struct kafka_describe_user_scram_credentials_request *in = r->in;
    struct kafka_describe_user_scram_credentials_reply *out = r->out;
    if (!KAFKA_FILL(&r->arena, out->results, in->users.n)) return STEP_DONE;
    for (size_t i = 0; i < in->users.n; i++)
        out->results.items[i] = (struct kafka_scram_result){
            .user = in->users.items[i].name,
            .error_code = KAFKA_RESOURCE_NOT_FOUND,
            .error_message = slice_of_text("replog has no SCRAM: use PLAIN with a token")};
    return STEP_DONE;
}
