/* Tests the default number of threads, with the files of cgroups in a temporary directory. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <cmocka.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "server/cores.h"

static char root[64];

static int begin(void **state) {
    (void)state;
    (void)snprintf(root, sizeof root, "/tmp/replog-cores.XXXXXX");
    return !mkdtemp(root);
}

static int remove_one(const char *path, const struct stat *s, int kind, struct FTW *walk) {
    (void)s, (void)kind, (void)walk;
    return remove(path);
}

static int end(void **state) {
    (void)state;
    return nftw(root, remove_one, 8, FTW_DEPTH | FTW_PHYS);
}

static void put(const char *name, const char *text) {
    char path[256];
    (void)snprintf(path, sizeof path, "%s/%s", root, name);
    for (char *slash = path + strlen(root); (slash = strchr(slash + 1, '/')); *slash = '/') {
        *slash = '\0';
        (void)mkdir(path, 0700);
    }
    FILE *file = fopen(path, "w");
    assert_true(file && fputs(text, file) >= 0 && fclose(file) == 0);
}

static void without_a_quota_the_cores_decide(void **state) {
    (void)state;
    assert_int_equal(cores_default_threads(root, 1), 2);
    assert_int_equal(cores_default_threads(root, 2), 2);
    assert_int_equal(cores_default_threads(root, 96), 8);
    put("proc/self/cgroup", "\nodd\n1:cpu\n1:cpu:/\n0::/");
    put("sys/fs/cgroup/cpu.max", "100000");
    put("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n");
    put("sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n");
    assert_int_equal(cores_default_threads(root, 6), 6);
}

static void the_lowest_quota_of_all_ancestors_counts(void **state) {
    (void)state;
    put("proc/self/cgroup", "0::/a/b:c/d\n");
    put("sys/fs/cgroup/a/b:c/d/cpu.max", "max 100000\n");
    put("sys/fs/cgroup/a/b:c/cpu.max", "300000 50000\n");
    assert_int_equal(cores_default_threads(root, 64), 6);
    put("sys/fs/cgroup/a/cpu.max", "350000 100000\n");
    assert_int_equal(cores_default_threads(root, 64), 4);
    assert_int_equal(cores_default_threads(root, 3), 3);
}

static void a_container_with_version_1_has_its_quota_at_the_top(void **state) {
    (void)state;
    put("proc/self/cgroup", "3:cpuset:/other\n2:cpuacct,cpu:/docker/1f\n0::/\n");
    put("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "500000\n");
    put("sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n");
    put("sys/fs/cgroup/cpu/other/cpu.cfs_quota_us", "100000\n");
    put("sys/fs/cgroup/cpu/other/cpu.cfs_period_us", "100000\n");
    assert_int_equal(cores_default_threads(root, 64), 5);
}

int main(void) {
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(without_a_quota_the_cores_decide, begin, end),
        cmocka_unit_test_setup_teardown(the_lowest_quota_of_all_ancestors_counts, begin, end),
        cmocka_unit_test_setup_teardown(a_container_with_version_1_has_its_quota_at_the_top, begin,
                                        end),
    };
    return cmocka_run_group_tests(tests, NULL, NULL);
}
