#include "bench.h"

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#define TEXT_COLUMNS 120

void bench_die(const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    fputs("bench: ", stderr);
    vfprintf(stderr, format, arguments);
    fputc('\n', stderr);
    va_end(arguments);
    exit(1);
}

/* Indents the rest of a list item. */
static void say_line(char *line)
{
    int indent = strncmp(line, "- ", 2) == 0 ? 2 : 0, column = 0;
    for (char *word; (word = strsep(&line, " ")) != NULL;)
        if (column > 0 && column + 1 + (int)strlen(word) > TEXT_COLUMNS)
            column = printf("\n%*s%s", indent, "", word) - 1;
        else
            column += printf("%s%s", column > 0 ? " " : "", word);
    putchar('\n');
}

void bench_say(const char *format, ...)
{
    char text[4000], *rest = text;
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(text, sizeof text, format, arguments);
    va_end(arguments);
    assert(size >= 0 && size < (int)sizeof text);
    for (char *line; (line = strsep(&rest, "\n")) != NULL;)
        say_line(line);
}

static int remove_one(const char *path, const struct stat *status, int kind, struct FTW *place)
{
    (void)status, (void)kind, (void)place;
    return remove(path);
}

void folder_remove(const char *path)
{
    nftw(path, remove_one, 16, FTW_DEPTH | FTW_PHYS);
}

void folder_make(const char *path)
{
    if (mkdir(path, 0777) != 0 && errno != EEXIST)
        bench_die("Couldn't make the folder %s: %s", path, strerror(errno));
}

static const struct workplace *left_at_exit; /* for atexit(), which passes no arguments */

static void leave(void)
{
    folder_remove(left_at_exit->folder);
}

static void copy_program(const char *from, const char *to)
{
    struct stat status;
    ssize_t copied = 0, now = 1;
    int source = open(from, O_RDONLY | O_CLOEXEC);
    if (source < 0 || fstat(source, &status) != 0)
        bench_die("Couldn't open %s: %s", from, strerror(errno));
    int target = open(to, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0777);
    for (; target >= 0 && now > 0 && copied < status.st_size; copied += now)
        now = sendfile(target, source, NULL, (size_t)(status.st_size - copied));
    if (target < 0 || now < 0 || copied < status.st_size || close(target) != 0)
        bench_die("Couldn't copy %s to %s: %s", from, to, strerror(errno));
    close(source);
}

static void copy_mover(struct workplace *workplace, const char *program)
{
    char path[PATH_MAX];
    const char *slash = strrchr(program, '/');
    snprintf(path, sizeof path, "%.*smailraft-move", slash != NULL ? (int)(slash + 1 - program) : 0, program);
    snprintf(workplace->mover, sizeof workplace->mover, "%.1000s/mailraft-move", workplace->folder);
    copy_program(path, workplace->mover);
}

void workplace_make(struct workplace *workplace, const char *parent, const char *program)
{
    char real[PATH_MAX];
    folder_make(parent);
    if (realpath(parent, real) == NULL || strlen(real) > sizeof workplace->folder - 20)
        bench_die("Couldn't work in %s: %s", parent, errno != 0 ? strerror(errno) : "its path is too long");
    snprintf(workplace->folder, sizeof workplace->folder, "%.1000s/bench-XXXXXX", real);
    snprintf(workplace->slowest, sizeof workplace->slowest, "%.1000s/bench-slowest", real);
    if (mkdtemp(workplace->folder) == NULL)
        bench_die("Couldn't make the folder %s: %s", workplace->folder, strerror(errno));
    left_at_exit = workplace;
    atexit(leave);
    snprintf(workplace->program, sizeof workplace->program, "%.1000s/mailraftd", workplace->folder);
    copy_program(program, workplace->program);
    copy_mover(workplace, program);
    folder_remove(workplace->slowest);
    folder_make(workplace->slowest);
}
