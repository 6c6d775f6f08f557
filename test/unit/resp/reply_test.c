#include "resp/reply.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/buffer.h"
#include "check.h"

#define assert_put(Out, Text)                                                                                          \
    do {                                                                                                               \
        mailraft_buffer_put(Out, "", 1);                                                                               \
        cr_assert_str_eq((const char *)(Out)->bytes, Text);                                                            \
        buffer_clear(Out);                                                                                             \
    } while (0)

Test(reply, a_simple_string_is_a_line)
{
    struct mailraft_buffer out = {0};
    reply_put_simple(&out, "OK");
    assert_put(&out, "+OK\r\n");
    reply_put_simple(&out, "");
    assert_put(&out, "+\r\n");
    buffer_fini(&out);
}

Test(reply, an_error_is_formatted)
{
    struct mailraft_buffer out = {0};
    reply_put_error(&out, "ERR unknown command '%s', %d", "NOSUCH", 7);
    assert_put(&out, "-ERR unknown command 'NOSUCH', 7\r\n");
    buffer_fini(&out);
}

Test(reply, an_error_stays_one_line_whatever_is_in_it)
{
    struct mailraft_buffer out = {0};
    reply_put_error(&out, "ERR no '%s'", "a\r\nb\nc\rd");
    assert_put(&out, "-ERR no 'a  b c d'\r\n");
    reply_put_error(&out, "\r\n\nERR x\n\r\n");
    assert_put(&out, "-ERR x\r\n");
    reply_put_error(&out, "%s", "\r\n");
    assert_put(&out, "-\r\n");
    buffer_fini(&out);
}

Test(reply, an_error_is_never_cut)
{
    for (size_t size = 250; size < 260; size++) {
        struct mailraft_buffer out = {0};
        char text[300] = "";
        memset(text, 'e', size);
        reply_put_error(&out, "%s", text);
        cr_assert_eq(out.size, 1 + size + 2);
        cr_assert_arr_eq(out.bytes + 1, text, size);
        cr_assert_arr_eq(out.bytes + 1 + size, "\r\n", 2);
        buffer_fini(&out);
    }
}

Test(reply, integers_have_any_size_and_sign)
{
    struct mailraft_buffer out = {0};
    reply_put_integer(&out, 0);
    reply_put_integer(&out, 10);
    reply_put_integer(&out, -1);
    reply_put_integer(&out, INT64_MAX);
    reply_put_integer(&out, INT64_MIN);
    assert_put(&out, ":0\r\n:10\r\n:-1\r\n:9223372036854775807\r\n:-9223372036854775808\r\n");
    buffer_fini(&out);
}

Test(reply, a_bulk_may_hold_any_bytes_and_none)
{
    struct mailraft_buffer out = {0};
    reply_put_bulk(&out, "a\0\r\n", 4);
    reply_put_bulk(&out, NULL, 0);
    cr_assert_eq(out.size, 16);
    cr_assert_arr_eq(out.bytes, "$4\r\na\0\r\n\r\n$0\r\n\r\n", 16);
    buffer_clear(&out);
    reply_put_text(&out, "twelve bytes");
    assert_put(&out, "$12\r\ntwelve bytes\r\n");
    buffer_fini(&out);
}

Test(reply, only_resp2_has_different_nulls_for_bulks_and_arrays)
{
    struct mailraft_buffer out = {0};
    reply_put_null(&out, false);
    reply_put_null_array(&out, false);
    assert_put(&out, "$-1\r\n*-1\r\n");
    reply_put_null(&out, true);
    reply_put_null_array(&out, true);
    assert_put(&out, "_\r\n_\r\n");
    buffer_fini(&out);
}

Test(reply, maps_and_sets_are_arrays_in_resp2)
{
    struct mailraft_buffer out = {0};
    reply_put_array(&out, 3);
    reply_put_map(&out, 3, false);
    reply_put_set(&out, 3, false);
    assert_put(&out, "*3\r\n*6\r\n*3\r\n");
    reply_put_array(&out, 0);
    reply_put_map(&out, 3, true);
    reply_put_set(&out, 3, true);
    assert_put(&out, "*0\r\n%3\r\n~3\r\n");
    buffer_fini(&out);
}

Test(reply, a_verbatim_string_counts_its_format)
{
    struct mailraft_buffer out = {0};
    reply_put_verbatim(&out, "# Raft", 6, false);
    assert_put(&out, "$6\r\n# Raft\r\n");
    reply_put_verbatim(&out, "# Raft", 6, true);
    assert_put(&out, "=10\r\ntxt:# Raft\r\n");
    buffer_fini(&out);
}

Test(reply, a_boolean_is_a_number_in_resp2)
{
    struct mailraft_buffer out = {0};
    reply_put_bool(&out, true, false);
    reply_put_bool(&out, false, false);
    reply_put_bool(&out, true, true);
    reply_put_bool(&out, false, true);
    assert_put(&out, ":1\r\n:0\r\n#t\r\n#f\r\n");
    buffer_fini(&out);
}
