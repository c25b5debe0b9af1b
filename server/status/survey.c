#include "server/status/survey.h"

const struct member_report *survey_leader(const struct survey *survey) {
    const struct member_report *best = NULL;
    for (unsigned i = 0; i < survey->config->n_members; i++) {
        const struct member_report *r = survey->reports[i];
        bool leads = r && r->leader == r->id && r->n_views > 0;
        if (leads && (!best || r->term > best->term)) best = r;
    }
    return best;
}

const struct member_view *survey_view(const struct member_report *leader, uint64_t id,
                                      uint64_t incarnation) {
    for (unsigned i = 0; leader && i < leader->n_views; i++) {
        const struct member_view *v = &leader->views[i];
        if (v->id == id && (!incarnation || !v->incarnation || v->incarnation == incarnation))
            return v;
    }
    return NULL;
}

void survey_seeding(const struct config_member *member, const struct member_report *report,
                    const struct member_view *view, uint64_t *done_bytes, uint64_t *total_bytes) {
    *done_bytes = *total_bytes = 0;
    if (!report || (!member->needed_seq && !report->is_seeding)) return;
    *done_bytes = report->log_bytes + report->seeded_bytes;
    *total_bytes = *done_bytes + (view ? view->lag_bytes : 0) + 1; /* +1: it is not complete */
    if (report->seeding_bytes > report->seeded_bytes)
        *total_bytes += report->seeding_bytes - report->seeded_bytes;
    /* The size of the store is unknown until its first part arrives. */
    if (report->is_seeding && !report->seeded_bytes) *done_bytes = 0;
}

uint64_t survey_round_trip_us(const struct member_report *from, uint64_t incarnation) {
    for (uint32_t i = 0; from && i < from->n_reached; i++)
        if (from->reached[i] == incarnation) return from->round_trips_us[i];
    return 0;
}

uint64_t survey_standby_lag(const struct survey *survey, unsigned index) {
    const struct config_member *m = &survey->config->members[index];
    const struct member_view *view = survey_view(survey_leader(survey), m->id, m->incarnation);
    const struct member_report *own = survey->reports[index];
    return view && view->standby_lag ? view->standby_lag : own ? own->standby_lag : 0;
}
