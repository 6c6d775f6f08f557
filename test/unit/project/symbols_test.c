/* Checks the global symbols of the three archives, which are in the same directory as this program. */
#include "check.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* The linker takes a symbol from the first archive member that defines it, and reports no duplicate. So a call can
 * reach the wrong one of two functions with the same name, depending on the order of the archives. */
Test(symbols, no_global_symbol_is_defined_twice)
{
    char command[400], name[256], previous[sizeof name] = "";
    snprintf(command, sizeof command,
             "cd \"$(dirname \"$(readlink /proc/%d/exe)\")\" && "
             "symbols=$(nm -gP libmailraft.a libmailraftd.a libtools.a) && "
             "echo \"$symbols\" | awk '$2 ~ /^[BDRT]$/ { print $1 }' | LC_ALL=C sort",
             (int)getpid());
    FILE *names = popen(command, "r");
    cr_assert_not_null(names);
    int count = 0;
    for (; fscanf(names, "%255s", name) == 1; count++) {
        cr_expect(strcmp(name, previous) != 0, "two source files define %s; add its module's prefix", name);
        memcpy(previous, name, sizeof previous);
    }
    cr_assert_eq(pclose(names), 0, "%s", command);
    cr_assert_geq(count, 2000, "only %d symbols were found", count);
}
