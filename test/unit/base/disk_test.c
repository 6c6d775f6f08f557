#include "base/disk.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/wait.h>
#include <unistd.h>

#include "check.h"

static char folder[] = "/tmp/mailraft-disk-XXXXXX";
static struct mailraft_error err;

static void make_folder(void)
{
    cr_assert_not_null(mkdtemp(folder));
    cr_assert_eq(chdir(folder), 0);
}

static void remove_folder(void)
{
    char command[100];
    snprintf(command, sizeof command, "rm -rf %s", folder);
    cr_assert_eq(system(command), 0);
}

TestSuite(disk, .init = make_folder, .fini = remove_folder, .timeout = 60);

static struct disk_file *opened(const char *path, enum disk_open_mode mode)
{
    struct disk_file *file = disk_open(path, mode, &err);
    cr_assert_not_null(file, "%s", err.message);
    return file;
}

static void make_file(const char *path, const char *text)
{
    struct disk_file *file = opened(path, DISK_REPLACE);
    cr_assert(disk_write(file, 0, text, strlen(text), &err));
    disk_close(file);
}

/* Returns the contents of a file. */
static const char *text_of(const char *path)
{
    struct disk_file *file = opened(path, DISK_OPEN);
    size_t got;
    static char text[1000];
    cr_assert(disk_read(file, 0, text, sizeof text - 1, &got, &err));
    text[got] = '\0';
    disk_close(file);
    return text;
}

static void assert_storage_error(int os_errno, const char *message)
{
    cr_assert_eq(err.class, &STORAGE_ERROR);
    cr_assert_eq(err.os_errno, os_errno);
    cr_assert_str_eq(err.message, message);
}

Test(disk, opening_a_missing_file_fails_and_the_message_names_it)
{
    cr_assert_null(disk_open("ballot", DISK_OPEN, &err));
    assert_storage_error(ENOENT, "Couldn't open ballot: No such file or directory");
}

Test(disk, create_makes_a_private_file_or_opens_the_existing_one)
{
    disk_close(opened("ballot", DISK_CREATE));
    struct stat status;
    cr_assert_eq(stat("ballot", &status), 0);
    cr_assert_eq(status.st_mode & 0777, 0600);
    make_file("ballot", "term 3");
    disk_close(opened("ballot", DISK_CREATE));
    cr_assert_str_eq(text_of("ballot"), "term 3");
}

Test(disk, replace_makes_a_file_or_empties_the_existing_one)
{
    make_file("ballot", "term 3");
    disk_close(opened("ballot", DISK_REPLACE));
    cr_assert_str_eq(text_of("ballot"), "");
}

/* The reader has the old bytes in the kernel's cache. The second write does not fit the rules for direct I/O. */
Test(disk, a_reader_sees_direct_writes_and_those_that_have_to_use_the_cache)
{
    static uint8_t memory[2 * DISK_PAGE];
    uint8_t *page = disk_align(memory);
    make_file("log", "old");
    cr_assert_str_eq(text_of("log"), "old");
    struct disk_file *file = opened("log", DISK_OPEN);
    disk_write_directly(file);
    strcpy((char *)page, "new");
    cr_assert(disk_write(file, 0, page, DISK_PAGE, &err), "%s", err.message);
    cr_assert_str_eq(text_of("log"), "new");
    cr_assert(disk_write(file, 3, "er", 2, &err), "%s", err.message);
    cr_assert_str_eq(text_of("log"), "newer");
    disk_close(file);
}

Test(disk, a_file_opened_for_reading_cannot_be_written)
{
    make_file("ballot", "term 3");
    struct disk_file *file = opened("ballot", DISK_READ);
    cr_assert_not(disk_write(file, 0, "x", 1, &err));
    assert_storage_error(EBADF, "Couldn't write ballot: Bad file descriptor");
    disk_close(file);
    cr_assert_str_eq(text_of("ballot"), "term 3");
    cr_assert_null(disk_open("nowhere", DISK_READ, &err));
    assert_storage_error(ENOENT, "Couldn't open nowhere: No such file or directory");
}

Test(disk, null_can_be_closed)
{
    disk_close(NULL);
}

Test(disk, a_read_returns_all_its_bytes_unless_the_file_ends_before)
{
    struct disk_file *file = opened("f", DISK_CREATE);
    cr_assert(disk_write(file, 0, "abcdef", 6, &err));
    cr_assert(disk_write(file, 4, "EFGH", 4, &err));
    cr_assert(disk_sync(file, &err));
    size_t got;
    char bytes[8];
    cr_assert(disk_read(file, 2, bytes, 4, &got, &err));
    cr_assert_eq(got, 4);
    cr_assert_arr_eq(bytes, "cdEF", 4);
    cr_assert(disk_read(file, 6, bytes, 8, &got, &err));
    cr_assert_eq(got, 2);
    cr_assert_arr_eq(bytes, "GH", 2);
    cr_assert(disk_read(file, 100, bytes, 8, &got, &err));
    cr_assert_eq(got, 0);
    disk_close(file);
}

Test(disk, a_file_can_be_truncated_and_grows_with_zeros)
{
    struct disk_file *file = opened("f", DISK_CREATE);
    cr_assert(disk_write(file, 0, "abcdef", 6, &err));
    uint64_t size;
    cr_assert(disk_size(file, &size, &err));
    cr_assert_eq(size, 6);
    cr_assert(disk_truncate(file, 2, &err));
    cr_assert(disk_truncate(file, 4, &err));
    cr_assert(disk_size(file, &size, &err));
    cr_assert_eq(size, 4);
    size_t got;
    char bytes[4];
    cr_assert(disk_read(file, 0, bytes, 4, &got, &err));
    cr_assert_arr_eq(bytes, "ab\0\0", 4);
    disk_close(file);
}

Test(disk, a_reserved_range_extends_the_file_and_reads_as_zeros)
{
    struct disk_file *file = opened("f", DISK_CREATE);
    uint64_t size;
    size_t got;
    char bytes[4];
    cr_assert(disk_write(file, 0, "ab", 2, &err));
    bool is_reserved = disk_reserve(file, 2, DISK_PAGE); /* not every file system can do that */
    cr_assert(disk_size(file, &size, &err) && disk_read(file, 0, bytes, 4, &got, &err));
    cr_assert_eq(size, is_reserved ? 2 + DISK_PAGE : 2);
    cr_assert_arr_eq(bytes, "ab\0\0", got);
    disk_close(file);
    file = opened("f", DISK_READ);
    cr_assert_not(disk_reserve(file, 0, DISK_PAGE));
    disk_close(file);
}

Test(disk, the_message_of_a_failed_read_or_write_names_the_file)
{
    struct disk_file *file = opened("f", DISK_CREATE);
    char byte;
    size_t got;
    cr_assert_not(disk_read(file, UINT64_MAX / 2 + 2, &byte, 1, &got, &err));
    assert_storage_error(EINVAL, "Couldn't read f: Invalid argument");
    cr_assert_not(disk_write(file, UINT64_MAX / 2 + 2, &byte, 1, &err));
    assert_storage_error(EINVAL, "Couldn't write f: Invalid argument");
    disk_close(file);
}

Test(disk, a_full_disk_has_an_error_class_of_its_own)
{
    struct disk_file *file = opened("/dev/full", DISK_OPEN);
    cr_assert_not(disk_write(file, 0, "x", 1, &err));
    cr_assert_eq(err.class, &FULL_ERROR);
    cr_assert(error_is(&err, &STORAGE_ERROR));
    cr_assert_str_eq(err.message, "Couldn't write /dev/full: No space left on device");
    disk_close(file);
}

Test(disk, the_free_space_of_a_folder_can_be_asked_for)
{
    struct statvfs space;
    cr_assert_eq(statvfs(".", &space), 0);
    cr_assert_leq(disk_space("."), (uint64_t)space.f_blocks == 0 ? UINT64_MAX : space.f_blocks * space.f_frsize);
    cr_assert_eq(disk_space("/proc"), UINT64_MAX, "it has no limit");
    cr_assert_eq(disk_space("missing"), UINT64_MAX);
}

/* The process may only make files of 10 bytes. So the first system call writes 10 bytes, and the second one fails. */
Test(disk, a_write_that_was_cut_short_goes_on_until_it_is_refused)
{
    struct disk_file *file = opened("f", DISK_CREATE);
    const struct rlimit limit = {10, 10};
    signal(SIGXFSZ, SIG_IGN);
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &limit), 0);
    cr_assert_not(disk_write(file, 0, "0123456789abcdef", 16, &err));
    assert_storage_error(EFBIG, "Couldn't write f: File too large");
    uint64_t size;
    cr_assert(disk_size(file, &size, &err));
    cr_assert_eq(size, 10);
    disk_close(file);
}

static int lock_in_child(void)
{
    pid_t child = fork();
    if (child == 0) {
        struct disk_file *file = disk_open("lock", DISK_OPEN, &err);
        bool locked = file != NULL && disk_lock(file, &err);
        _exit(locked ? 0 : error_is(&err, &LOCKED_ERROR) ? 1 : 2);
    }
    int status;
    cr_assert_eq(waitpid(child, &status, 0), child);
    cr_assert(WIFEXITED(status));
    return WEXITSTATUS(status);
}

Test(disk, a_lock_keeps_other_processes_out_until_it_is_closed)
{
    struct disk_file *file = opened("lock", DISK_CREATE);
    cr_assert(disk_lock(file, &err));
    cr_assert_eq(lock_in_child(), 1);
    disk_close(file);
    cr_assert_eq(lock_in_child(), 0);
}

Test(disk, a_file_that_is_opened_twice_can_be_locked_once)
{
    struct disk_file *first = opened("lock", DISK_CREATE);
    struct disk_file *second = opened("lock", DISK_CREATE);
    cr_assert(disk_lock(first, &err));
    cr_assert_not(disk_lock(second, &err));
    cr_assert_eq(err.class, &LOCKED_ERROR);
    cr_assert_str_eq(err.message, "Couldn't lock lock: another process holds it");
    disk_close(first);
    disk_close(second);
}

Test(disk, a_file_or_folder_exists_or_not)
{
    make_file("f", "");
    bool exists;
    cr_assert(disk_exists("f", &exists, &err) && exists);
    cr_assert(disk_exists(folder, &exists, &err) && exists);
    cr_assert(disk_exists("g", &exists, &err) && !exists);
    cr_assert(disk_exists("f/g", &exists, &err) && !exists);
}

Test(disk, looking_for_a_file_can_fail)
{
    char path[2 * DISK_PATH_MAX];
    memset(path, 'x', sizeof path - 1);
    path[sizeof path - 1] = '\0';
    bool exists;
    cr_assert_not(disk_exists(path, &exists, &err));
    cr_assert_eq(err.os_errno, ENAMETOOLONG);
}

Test(disk, a_rename_replaces_a_file_of_that_name)
{
    make_file("new", "new");
    make_file("old", "old");
    cr_assert(disk_rename("new", "old", &err));
    cr_assert_str_eq(text_of("old"), "new");
    cr_assert_not(disk_rename("new", "old", &err));
    assert_storage_error(ENOENT, "Couldn't rename new to old: No such file or directory");
}

Test(disk, an_unlinked_file_is_gone)
{
    make_file("f", "");
    cr_assert(disk_unlink("f", &err));
    bool exists;
    cr_assert(disk_exists("f", &exists, &err) && !exists);
    cr_assert_not(disk_unlink("f", &err));
    assert_storage_error(ENOENT, "Couldn't remove f: No such file or directory");
}

Test(disk, a_folder_is_made_with_its_parents_and_can_be_made_again)
{
    char path[200];
    snprintf(path, sizeof path, "%s/a//b/c/", folder);
    cr_assert(disk_make_folder(path, &err), "%s", err.message);
    cr_assert(disk_make_folder(path, &err));
    cr_assert(disk_make_folder("a/b/d", &err));
    cr_assert(disk_make_folder("e", &err));
    bool exists;
    cr_assert(disk_exists("a/b/c", &exists, &err) && exists);
    cr_assert(disk_exists("a/b/d", &exists, &err) && exists);
    cr_assert(disk_exists("e", &exists, &err) && exists);
}

Test(disk, a_folder_cannot_take_the_place_of_a_file)
{
    make_file("f", "");
    cr_assert_not(disk_make_folder("f", &err));
    assert_storage_error(EEXIST, "Couldn't make the folder f: File exists");
    cr_assert_not(disk_make_folder("f/g", &err));
    cr_assert_eq(err.class, &STORAGE_ERROR);
    cr_assert_not(disk_make_folder("", &err));
    assert_storage_error(ENOENT, "Couldn't make the folder : No such file or directory");
}

Test(disk, a_folder_can_be_synced_and_a_missing_one_cannot)
{
    cr_assert(disk_sync_folder(folder, &err));
    cr_assert_not(disk_sync_folder("nowhere", &err));
    assert_storage_error(ENOENT, "Couldn't open nowhere: No such file or directory");
}

Test(disk, names_are_listed_in_the_order_of_their_bytes)
{
    make_file("b", "");
    make_file("a", "");
    make_file("B", "");
    make_file(".hidden", "");
    make_file("10.seg", "");
    make_file("9.seg", "");
    cr_assert(disk_make_folder("lost+found", &err));
    struct disk_names names;
    cr_assert(disk_list(".", &names, &err));
    cr_assert_eq(names.count, 6);
    cr_assert_str_eq(names.names[0], ".hidden");
    cr_assert_str_eq(names.names[1], "10.seg");
    cr_assert_str_eq(names.names[2], "9.seg");
    cr_assert_str_eq(names.names[3], "B");
    cr_assert_str_eq(names.names[4], "a");
    cr_assert_str_eq(names.names[5], "b");
    disk_names_free(&names);
    cr_assert_eq(names.count, 0);
}

Test(disk, an_empty_folder_lists_nothing_and_a_missing_one_is_an_error)
{
    struct disk_names names;
    cr_assert(disk_list(".", &names, &err));
    cr_assert_eq(names.count, 0);
    disk_names_free(&names);
    cr_assert_not(disk_list("nowhere", &names, &err));
    assert_storage_error(ENOENT, "Couldn't open nowhere: No such file or directory");
}
