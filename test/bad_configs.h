/* bad_configs.h - configs that must be refused, each with its error. The unit test reads them, and the cluster test
 * starts the program with them.
 *
 * To be readable, they have ' in the place of ", and ` in the place of '. unquoted() turns these back. */
#ifndef TEST_BAD_CONFIGS_H
#define TEST_BAD_CONFIGS_H

#include <stddef.h>
#include <stdio.h>

#define THREE_MEMBERS                                                                                                  \
    "{'id':1,'peer':'127.0.0.1:7101'},{'id':2,'peer':'127.0.0.1:7102'},{'id':3,'peer':'127.0.0.1:7103'}"
#define CLUSTER_OF(members)   "'cluster':{'name':'c','members':[" members "]}"
#define WITH(more)            "{'id':1,'data_dir':'d'," CLUSTER_OF(THREE_MEMBERS) more "}"
#define WITH_MEMBERS(members) "{'id':1,'data_dir':'d'," CLUSTER_OF(members) "}"
#define LONG_SOCKET                                                                                                    \
    "/sssssssssssssssssssssssssssssssssssssssssssssssssssss"                                                           \
    "ssssssssssssssssssssssssssssssssssssssssssssssssssssss"
#define ADDRESS_RIGHT "is not an address; expected 'host:port', with a port from 1 to 65535"
#define NO_MACHINE(key)                                                                                                \
    "is a wildcard address, which others cannot connect to; use the member`s real address here, and put the address "  \
    "to bind in listen." key " of its own config"
#define NO_PASSWORD                                                                                                    \
    "is reachable from other machines, but no password is set; set requirepass, use 127.0.0.1, or set "                \
    "'trusted_network': true if only trusted machines can reach it"
#define SECRET_RIGHT(least)                                                                                            \
    "the value is invalid; expected a string of " least " to 512 bytes, {'file': ...} or {'env': ...}"
#define TLS_WITH(more) ",'tls':{'cert_file':'c','key_file':'k','ca_file':'a'" more "}"
#define EXPOSED        ",'listen':{'peer':'0.0.0.0:1','client':'0.0.0.0:2'}"

#define SIZE_RIGHT(range)                                                                                              \
    "is invalid; expected " range                                                                                      \
    " bytes, as a whole number with an optional unit: k, m or g (powers of 1000), or kb, mb or gb (powers of 1024)"
#define NAME_RIGHT "is not a valid name; expected 1 to 64 printable ASCII characters without spaces or quotes"
#define SIXTEEN    "aaaaaaaaaaaaaaaa"

#define NOT_ASCII "the file must be UTF-8, and only ASCII is allowed outside strings"

static const struct bad_config {
    const char *text;
    const char *message; /* without the file name and ": " at its beginning */
} BAD_CONFIGS[] = {
    /* Texts that are not plain JSON. json-c would accept some of them. */
    {"", "line 1, column 1: the file ends where a value should be"},
    {"{'id':1", "line 1, column 8: the file ends where a comma or } should be"},
    {"{'id':1,'id':2}", "line 1, column 9: this key appears twice in its object"},
    {"{'id':1,'\\u0069d':2}", "line 1, column 9: this key appears twice in its object"},
    {"{`id`:1}", "line 1, column 2: ` where a key in double quotes should be; JSON strings need double quotes"},
    {"{\n  'id': NaN}", "line 2, column 9: N where a value should be"},
    {"{'id':Infinity}", "line 1, column 7: I where a value should be"},
    {"{'id':-Infinity}", "line 1, column 8: I where a digit should be"},
    {"{'id':99999999999999999999}", "line 1, column 7: this number is too large"},
    {"{'id':1.}", "line 1, column 9: } where a digit should be"},
    {"{'id':1e}", "line 1, column 9: } where a digit should be"},
    {"{'id':01}", "line 1, column 7: a number must not begin with 0"},
    {"{'id':+1}", "line 1, column 7: + where a value should be"},
    {"{'id':True}", "line 1, column 7: T where a value should be"},
    {"{'id' 1}", "line 1, column 7: 1 where a colon should be"},
    {"{id:1}", "line 1, column 2: i where a key in double quotes should be"},
    {"{'id':1,}", "line 1, column 9: } where a key in double quotes should be; there is an extra comma"},
    {"[1,]", "line 1, column 4: ] where a value should be; there is an extra comma"},
    {"[1,\r\n ,2]", "line 2, column 2: , where a value should be; there is an extra comma"},
    {"{},", "line 1, column 3: , where the end of the file should be; there is an extra comma"},
    {"[1 2]", "line 1, column 4: 2 where a comma or ] should be"},
    {"/* an id */{'id':1}", "line 1, column 1: / where a value should be; JSON does not allow comments"},
    {"{'id':1 // ours\n}", "line 1, column 9: / where a comma or } should be; JSON does not allow comments"},
    {"{\n# ours\n}", "line 2, column 1: # where a key in double quotes should be; JSON does not allow comments"},
    {"{'a':/var}", "line 1, column 6: / where a value should be"},
    {"{'a':64mb}",
     "line 1, column 8: m where a comma or } should be; a size with a unit needs double quotes, as in '64mb'"},
    {"{'a':\xe2\x80\x9cx\xe2\x80\x9d}", "line 1, column 6: byte 0xe2 where a value should be; " NOT_ASCII},
    {"{'a':'x\n}", "line 1, column 8: the line ends in the middle of a string; the closing quote is missing"},
    {"\xff\xfe{", "line 1, column 1: byte 0xff where a value should be; " NOT_ASCII},
    {"{} {}", "line 1, column 4: { where the end of the file should be"},
    {"{'a':'\t'}", "line 1, column 7: a control character in a string; write it as \\n, \\t or \\uNNNN"},
    {"{'a':'\\x'}", "line 1, column 7: this escape sequence is invalid"},
    {"{'a':'\\ud800'}", "line 1, column 7: this escape sequence is invalid"},
    {"{'a':'\\ud800\\u0041'}", "line 1, column 7: this escape sequence is invalid"},
    {"{'a':'\\udc00'}", "line 1, column 7: this escape sequence is invalid"},
    {"{'a':'\\u0000'}", "line 1, column 7: a string must not contain \\u0000"},
    {"{'\xc3\xa4':'\xff'}", "line 1, column 7: this is not valid UTF-8"},
    {"{'a':'\xc0\x80'}", "line 1, column 7: this is not valid UTF-8"},
    {"{'a':'\xed\xa0\x80'}", "line 1, column 7: this is not valid UTF-8"},
    {"{'a':'\xf4\x90\x80\x80'}", "line 1, column 7: this is not valid UTF-8"},
    {"{'a':'\xe2\x82'}", "line 1, column 7: this is not valid UTF-8"},
    {"\xef\xbb\xbf\xef\xbb\xbf{}", "line 1, column 1: byte 0xef where a value should be; " NOT_ASCII},
    {"{'a':'", "line 1, column 7: the file ends in the middle of a string"},
    {"[[[[[[[[[[[[[[[[[]]]]]]]]]]]]]]]]]", "line 1, column 17: arrays and objects are nested too deeply"},

    /* The whole file. */
    {"[]", "the file must contain one JSON object: {...}"},
    {"null", "the file must contain one JSON object: {...}"},
    {"{}", "cluster: is missing; expected {'name': ..., 'members': [...]}"},
    {WITH(",'colour':1"), "colour: unknown setting; see settings.md in the manual"},
    {WITH(",'maxmemory':1"), "maxmemory: unknown setting; did you mean 'max_memory_bytes'?"},
    {WITH(",'maxmemory_policy':1"), "maxmemory_policy: unknown setting; did you mean 'max_memory_policy'?"},
    {WITH(",'notify-keyspace-events':1"), "notify-keyspace-events: unknown setting; did you mean 'keyspace_events'?"},
    {WITH(",'busy-reply-threshold':1"), "busy-reply-threshold: unknown setting; did you mean 'lua_time_limit_ms'?"},
    {WITH(",'hearbeat_ms':1"), "hearbeat_ms: unknown setting; did you mean 'heartbeat_ms'?"},
    {WITH(",'Max-Clients':1"), "Max-Clients: unknown setting; did you mean 'max_clients'?"},
    {WITH(",'loglevel':1"), "loglevel: unknown setting; did you mean 'log.level'?"},
    {WITH(",'members':1"), "members: unknown setting; did you mean 'cluster.members'?"},
    {WITH(",'dir':1"), "dir: unknown setting; did you mean 'data_dir'?"},
    {WITH(",'log.level':1"), "log.level: unknown setting; write it as a nested object: 'log': {'level': ...}"},
    {WITH(",'port':1"), "port: unknown setting; did you mean 'listen.client'?"},
    {WITH(",'appendonly':1"), "appendonly: unknown setting; see settings.md in the manual"},
    {WITH(",'databases':1"), "databases: unknown setting; see settings.md in the manual"},
    {WITH(",'timeout_ms':1"), "timeout_ms: unknown setting; see settings.md in the manual"},

    /* id */
    {"{'data_dir':'d'," CLUSTER_OF(THREE_MEMBERS) "}",
     "id: is missing; set it to this node`s id in cluster.members, or start the node with --id N"},
    {"{'id':9,'data_dir':'d'," CLUSTER_OF(THREE_MEMBERS) "}", "id: 9 is not in cluster.members, which lists 1, 2, 3"},
    {"{'id':0,'data_dir':'d'," CLUSTER_OF(THREE_MEMBERS) "}",
     "id: 0 is invalid; expected a whole number from 1 to 2147483647"},
    {"{'id':'1','data_dir':'d'," CLUSTER_OF(THREE_MEMBERS) "}",
     "id: '1' is invalid; expected a whole number from 1 to 2147483647"},
    {"{'id':null,'data_dir':'d'," CLUSTER_OF(THREE_MEMBERS) "}",
     "id: null is invalid; expected a whole number from 1 to 2147483647"},

    /* data_dir */
    {"{'id':1," CLUSTER_OF(THREE_MEMBERS) "}",
     "data_dir: is missing; set it to this node`s data directory, such as 'data/{id}'"},
    {"{'id':1,'data_dir':''," CLUSTER_OF(THREE_MEMBERS) "}",
     "data_dir: '' is invalid; expected a directory path, such as 'data/{id}'"},
    {"{'id':1,'data_dir':7," CLUSTER_OF(THREE_MEMBERS) "}",
     "data_dir: 7 is invalid; expected a directory path, such as 'data/{id}'"},

    {"{'id':1,'data_dir':'$MAILRAFT_UNSET/d'," CLUSTER_OF(THREE_MEMBERS) "}",
     "data_dir: '$MAILRAFT_UNSET/d' begins with a variable that is not set; use the full path, or prefix it with ./ if "
     "it is meant literally"},
    {WITH(",'requirepass':{'file':'~no-such-user/p'}"),
     "requirepass.file: '~no-such-user/p' begins with the home directory of an unknown user; use the full path, or "
     "prefix it with ./ if it is meant literally"},

    /* cluster */
    {"{'id':1,'data_dir':'d','cluster':[]}", "cluster: [] must be an object: {...}"},
    {"{'cluster':{'members':[]}}", "cluster.name: is missing; expected the cluster`s name"},
    {"{'cluster':{'name':'a b','members':[]}}", "cluster.name: 'a b' " NAME_RIGHT},
    {"{'cluster':{'name':'','members':[]}}", "cluster.name: '' " NAME_RIGHT},
    {"{'cluster':{'name':'\\'','members':[]}}", "cluster.name: '\\'' " NAME_RIGHT},
    {"{'cluster':{'name':5,'members':[]}}", "cluster.name: 5 " NAME_RIGHT},
    {"{'cluster':{'name':'" SIXTEEN SIXTEEN SIXTEEN SIXTEEN "a','members':[]}}",
     "cluster.name: '" SIXTEEN SIXTEEN SIXTEEN SIXTEEN "a' " NAME_RIGHT},
    {"{'cluster':{'name':'c','size':3}}",
     "cluster.size: unknown setting; the settings here are name, members, birth, secret"},
    {"{'cluster':{'name':'c','a\\nb\\u007f':3}}",
     "cluster.a\\u000ab\\u007f: unknown setting; the settings here are name, members, birth, secret"},
    {"{'cluster':{'name':'c'}}", "cluster.members: is missing; expected a list of {'id': 1, 'peer': 'host:port'}"},
    {"{'cluster':{'name':'c','members':{}}}",
     "cluster.members: {} must be a list: [{'id': 1, 'peer': 'host:port'}, ...]"},
    {WITH_MEMBERS(""), "cluster.members: has 0 members; there must be 1 to 31"},
    {WITH_MEMBERS("1"), "cluster.members[0]: 1 must be an object: {...}"},
    {WITH_MEMBERS("{'peer':'a:1'}"), "cluster.members[0].id: is missing; expected a whole number from 1 to 2147483647"},
    {WITH_MEMBERS("{'id':1}"),
     "cluster.members[0].peer: is missing; expected the 'host:port' at which the other nodes reach this member"},
    {WITH_MEMBERS("{'id':2147483648,'peer':'a:1'}"),
     "cluster.members[0].id: 2147483648 is invalid; expected a whole number from 1 to 2147483647"},
    {WITH_MEMBERS("{'id':-1,'peer':'a:1'}"),
     "cluster.members[0].id: -1 is invalid; expected a whole number from 1 to 2147483647"},
    {WITH_MEMBERS("{'id':1,'peer':'a:1','port':1}"), "cluster.members[0].port: unknown setting; the settings here are "
                                                     "id, peer, client, admin, sentinel, priority, zone, hidden"},
    {WITH_MEMBERS("{'id':1,'peer':'a:1'},{'id':2,'peer':'foo'}"), "cluster.members[1].peer: 'foo' " ADDRESS_RIGHT},
    {WITH_MEMBERS("{'id':1,'peer':'a:0'}"), "cluster.members[0].peer: 'a:0' " ADDRESS_RIGHT},
    {WITH_MEMBERS("{'id':1,'peer':'a:99999'}"), "cluster.members[0].peer: 'a:99999' " ADDRESS_RIGHT},
    {WITH_MEMBERS("{'id':1,'peer':':7101'}"), "cluster.members[0].peer: ':7101' " ADDRESS_RIGHT},
    {WITH_MEMBERS("{'id':1,'peer':7101}"), "cluster.members[0].peer: 7101 " ADDRESS_RIGHT},
    {WITH_MEMBERS("{'id':1,'peer':'a:1','client':'foo'}"), "cluster.members[0].client: 'foo' " ADDRESS_RIGHT},
    {WITH_MEMBERS("{'id':1,'peer':'a:1','admin':null}"), "cluster.members[0].admin: null " ADDRESS_RIGHT},
    {WITH_MEMBERS("{'id':1,'peer':'a:1'},{'id':1,'peer':'a:2'}"),
     "cluster.members[1].id: 1 is also the id of cluster.members[0]; each member needs its own id"},
    {WITH_MEMBERS("{'id':1,'peer':'a:1'},{'id':2,'peer':'A:1'}"),
     "cluster.members[1].peer: 'A:1' is already used by cluster.members[0].peer; each needs its own address"},
    {WITH_MEMBERS("{'id':1,'peer':'[::1]:1'},{'id':2,'peer':'[0:0::1]:1'}"),
     "cluster.members[1].peer: '[0:0::1]:1' is already used by cluster.members[0].peer; each needs its own address"},
    {WITH_MEMBERS("{'id':1,'peer':'127.0.0.1:1','client':'127.0.0.1:2'},{'id':2,'peer':'127.0.0.1:2'}"),
     "cluster.members[1].peer: '127.0.0.1:2' is already used by cluster.members[0].client; each needs its own address"},
    {WITH_MEMBERS("{'id':1,'peer':'127.0.0.1:1','client':'127.0.0.1:2','admin':'127.0.0.1:2'}"),
     "cluster.members[0].admin: '127.0.0.1:2' is already used by cluster.members[0].client; each needs its own "
     "address"},
    {WITH_MEMBERS("{'id':1,'peer':'0.0.0.0:7101'}"), "cluster.members[0].peer: '0.0.0.0:7101' " NO_MACHINE("peer")},
    {WITH_MEMBERS("{'id':1,'peer':'a:1'},{'id':2,'peer':'[::]:7101'}"),
     "cluster.members[1].peer: '[::]:7101' " NO_MACHINE("peer")},
    {WITH_MEMBERS("{'id':1,'peer':'[ff02::1]:7101'}"), "cluster.members[0].peer: '[ff02::1]:7101' " NO_MACHINE("peer")},
    {WITH_MEMBERS("{'id':1,'peer':'a:1','client':'224.0.0.1:1'}"),
     "cluster.members[0].client: '224.0.0.1:1' " NO_MACHINE("client")},
    {WITH_MEMBERS("{'id':1,'peer':'a:1','admin':'[::ffff:0.0.0.0]:1'}"),
     "cluster.members[0].admin: '[::ffff:0.0.0.0]:1' " NO_MACHINE("admin")},

    {"{'id':1,'data_dir':'d','cluster':{'name':'c','members':[" THREE_MEMBERS "],'birth':'most'}}",
     "cluster.birth: 'most' is invalid; expected 'majority', 'all' or 'never'"},
    {"{'id':1,'data_dir':'d','cluster':{'name':'c','members':[" THREE_MEMBERS "],'birth':true}}",
     "cluster.birth: true is invalid; expected 'majority', 'all' or 'never'"},

    /* listen */
    {WITH(",'listen':'127.0.0.1:1'"), "listen: '127.0.0.1:1' must be an object: {...}"},
    {WITH(",'listen':{'peers':'127.0.0.1:1'}"), "listen.peers: unknown setting; did you mean 'listen.peer'?"},
    {WITH(",'listen':{'unix_mode':770}"),
     "listen.unix_mode: 770 is invalid; expected octal permissions as a string, such as '770'"},
    {WITH(",'listen':{'unix_mode':'780'}"),
     "listen.unix_mode: '780' is invalid; expected octal permissions as a string, such as '770'"},
    {WITH(",'listen':{'unix':'" LONG_SOCKET "'}"),
     "listen.unix: '" LONG_SOCKET "' is 108 bytes long; a socket path can have at most 107"},
    {WITH(",'listen':{'peer':'127.0.0.1'}"), "listen.peer: '127.0.0.1' " ADDRESS_RIGHT},
    {WITH(",'listen':{'client':'127.0.0.1:7101'}"),
     "listen.client: '127.0.0.1:7101' is already used by listen.peer; each needs its own address"},
    {WITH(",'listen':{'client':'127.0.0.1:1','admin':'127.0.0.1:1'}"),
     "listen.admin: '127.0.0.1:1' is already used by listen.client; each needs its own address"},

    /* Times. */
    {WITH(",'election_timeout_ms':150"), "election_timeout_ms: 150 must be an object: {...}"},
    {WITH(",'election_timeout_ms':{'mean':150}"),
     "election_timeout_ms.mean: unknown setting; the settings here are min, max"},
    {WITH(",'election_timeout_ms':{'min':150.0}"),
     "election_timeout_ms.min: 150.0 is invalid; expected a whole number from 5 to 60000"},
    {WITH(",'election_timeout_ms':{'max':1e2}"),
     "election_timeout_ms.max: 1e2 is invalid; expected a whole number from 5 to 60000"},
    {WITH(",'election_timeout_ms':{'min':4}"),
     "election_timeout_ms.min: 4 is invalid; expected a whole number from 5 to 60000"},
    {WITH(",'election_timeout_ms':{'max':60001}"),
     "election_timeout_ms.max: 60001 is invalid; expected a whole number from 5 to 60000"},
    {WITH(",'election_timeout_ms':{'min':300}"), "election_timeout_ms.min: 300 must be less than max, which is 300"},
    {WITH(",'heartbeat_ms':'50'"), "heartbeat_ms: '50' is invalid; expected a whole number from 1 to 30000"},
    {WITH(",'heartbeat_ms':0"), "heartbeat_ms: 0 is invalid; expected a whole number from 1 to 30000"},
    {WITH(",'heartbeat_ms':76"),
     "heartbeat_ms: 76 is too slow; with election_timeout_ms.min at 150 it must be at most 75"},
    {WITH(",'reads':'fast'"), "reads: 'fast' is invalid; expected 'index' or 'lease'"},
    {WITH(",'reads':'lease','lease_ms':151"),
     "lease_ms: 151 is too long; with election_timeout_ms.min at 150 it must be at most 150"},

    /* The log's files. */
    {WITH(",'segment_bytes':65535"),
     "segment_bytes: 65535 is invalid; expected a whole number from 65536 to 1073741824"},
    {WITH(",'segment_bytes':1073741825"),
     "segment_bytes: 1073741825 is invalid; expected a whole number from 65536 to 1073741824"},
    {WITH(",'log_cache_bytes':65535"),
     "log_cache_bytes: 65535 is invalid; expected a whole number from 65536 to 1099511627776"},
    {WITH(",'log_cache_bytes':-1"),
     "log_cache_bytes: -1 is invalid; expected a whole number from 65536 to 1099511627776"},
    {WITH(",'max_entry_bytes':32767"),
     "max_entry_bytes: 32767 is invalid; expected a whole number from 32768 to 67108864"},
    {WITH(",'max_entry_bytes':'32k'"), "max_entry_bytes: '32k' " SIZE_RIGHT("32768 to 67108864")},
    {WITH(",'log_keep_bytes':''"), "log_keep_bytes: '' " SIZE_RIGHT("0 to 1099511627776")},
    {WITH(",'log_keep_bytes':'mb'"), "log_keep_bytes: 'mb' " SIZE_RIGHT("0 to 1099511627776")},
    {WITH(",'log_keep_bytes':'17179869185gb'"), "log_keep_bytes: '17179869185gb' " SIZE_RIGHT("0 to 1099511627776")},
    {WITH(",'max_entry_bytes':67108865"),
     "max_entry_bytes: 67108865 is invalid; expected a whole number from 32768 to 67108864"},
    {WITH(",'max_entry_bytes':67108864"),
     "max_entry_bytes: 67108864 is too large; with segment_bytes at 67108864 it must be at most 67100608"},
    {WITH(",'segment_bytes':65536,'max_entry_bytes':2097152"),
     "max_entry_bytes: 2097152 is too large; with segment_bytes at 65536 it must be at most 57280"},
    {WITH(",'segment_bytes':66047,'max_entry_bytes':57281"),
     "max_entry_bytes: 57281 is too large; with segment_bytes at 66047 it must be at most 57280"},
    {WITH(",'snapshot_log_bytes':65535"),
     "snapshot_log_bytes: 65535 is invalid; expected a whole number from 65536 to 1099511627776"},
    {WITH(",'scrub_interval_ms':-1"), "scrub_interval_ms: -1 is invalid; expected a whole number from 0 to 604800000"},
    {WITH(",'log_keep_bytes':-1"), "log_keep_bytes: -1 is invalid; expected a whole number from 0 to 1099511627776"},
    {WITH(",'disk_stall_ms':9"), "disk_stall_ms: 9 is invalid; expected a whole number from 10 to 60000"},
    {WITH(",'disk_stall_ms':60001"), "disk_stall_ms: 60001 is invalid; expected a whole number from 10 to 60000"},

    /* Clients. */
    {WITH(",'script_timeout_ms':300001"),
     "script_timeout_ms: 300001 is invalid; expected a whole number from 1 to 300000"},
    {WITH(",'client_timeout_ms':0"), "client_timeout_ms: 0 is invalid; expected a whole number from 1 to 3600000"},
    {WITH(",'client_stall_ms':3600001"),
     "client_stall_ms: 3600001 is invalid; expected a whole number from 1 to 3600000"},
    {WITH(",'client_output_bytes':1048575"),
     "client_output_bytes: 1048575 is invalid; expected a whole number from 1048576 to 1099511627776"},
    {WITH(",'max_clients':0"), "max_clients: 0 is invalid; expected a whole number from 1 to 1000000"},
    {WITH(",'max_memory_policy':'lru'"),
     "max_memory_policy: 'lru' is invalid; expected 'noeviction', 'allkeys-lru', 'allkeys-lfu', 'allkeys-lrm', "
     "'allkeys-random', 'volatile-lru', 'volatile-lfu', 'volatile-lrm', 'volatile-random' or 'volatile-ttl'"},
    {WITH(",'cache_databases':'512mb'"),
     "cache_databases: write DATABASE=SIZE for each cache, such as '1=512mb 2=64mb'"},
    {WITH(",'cache_databases':'16=1mb'"), "cache_databases: a database is a number from 0 to 15"},
    {WITH(",'cache_databases':'1=1mb 1=2mb'"), "cache_databases: a database is named twice"},
    {WITH(",'cache_databases':'1=2mb 2=1048577','max_memory_bytes':'4mb'"),
     "cache_databases: the caches total 3145729 bytes, but may use at most 3145728, which is 75% of this node`s memory "
     "limit; make them smaller, or raise max_memory_bytes"},
    {WITH(",'max_memory_bytes':'1.5gb'"), "max_memory_bytes: '1.5gb' " SIZE_RIGHT("1048576 to 1099511627776")},
    {WITH(",'max_clients':'1k'"), "max_clients: '1k' is invalid; expected a whole number from 1 to 1000000"},
    {WITH(",'max_request_bytes':4095"),
     "max_request_bytes: 4095 is invalid; expected a whole number from 4096 to 67108864"},
    {WITH(",'max_request_bytes':16776193"),
     "max_request_bytes: 16776193 is too large; with max_entry_bytes at 16777216 it must be at most 16776192"},
    {WITH(",'present_as':'sentinel'"),
     "present_as: 'sentinel' is invalid; expected 'standalone', 'replicas' or 'cluster'"},
    {WITH(",'listen':{'operator':'127.0.0.1:6380'}"), "listen.operator: this node also needs a client address"},
    {WITH(",'listen':{'client':'127.0.0.1:6379','operator':'127.0.0.1:6379'}"),
     "listen.operator: '127.0.0.1:6379' is already in this config; the operator port needs its own address"},
    {WITH(",'listen':{'client':'127.0.0.1:6379','operator':'0.0.0.0:6380'}"),
     "listen.operator: '0.0.0.0:6380' is reachable from other machines, but no password is set; set "
     "requirepass, use 127.0.0.1, or set 'trusted_network': true if only trusted machines can reach it"},
    {WITH(",'listen':{'sentinel':'127.0.0.1:26379'}"), "sentinel: this node also needs a client address"},
    {WITH(",'listen':{'client':'127.0.0.1:6379','sentinel':'127.0.0.1:6379'}"),
     "listen.sentinel: '127.0.0.1:6379' is already used by listen.client; each needs its own address"},
    {WITH(",'listen':{'client':'127.0.0.1:6379','operator':'127.0.0.1:6380','sentinel':'127.0.0.1:6380'}"),
     "listen.operator: '127.0.0.1:6380' is already in this config; the operator port needs its own address"},
    {WITH(",'listen':{'client':'127.0.0.1:6379','sentinel':'0.0.0.0:26379'}"),
     "listen.sentinel: '0.0.0.0:26379' is reachable from other machines, but no password is set; set "
     "requirepass, use 127.0.0.1, or set 'trusted_network': true if only trusted machines can reach it"},
    {WITH(",'take_over':{'appendonly':true}"),
     "take_over.dir: is missing; set it to the directory that contains the Redis data files"},
    {WITH(",'disabled_commands':'KEYS swapdb FLUSHAL'"),
     "disabled_commands: there is no command 'FLUSHAL'; correct or remove it"},
    {WITH(",'disabled_commands':'client|pause'"),
     "disabled_commands: there is no command 'client|pause'; correct or remove it"},
    {WITH(",'debug_commands':1"), "debug_commands: 1 must be true or false"},

    /* TLS and passwords. No error shows a password. */
    {WITH(",'requirepass':''"), "requirepass: " SECRET_RIGHT("1")},
    {WITH(",'requirepass':1234"), "requirepass: " SECRET_RIGHT("1")},
    {WITH(",'requirepass':{'text':'sesame'}"), "requirepass.text: unknown setting; the settings here are file, env"},
    {WITH(",'requirepass':{}"), "requirepass: needs exactly one of the keys file and env"},
    {WITH(",'requirepass':{'file':'p','env':'P'}"), "requirepass: needs exactly one of the keys file and env"},
    {WITH(",'requirepass':{'env':'${P}'}"),
     "requirepass.env: the value is not a variable name; expected letters, digits and _, without $ or braces"},
    {WITH(",'log':{'password':'sesame'}"), "log.password: unknown setting; the settings here are level, format"},
    {"{'cluster':[{'secret':'sesame'}]}", "cluster: the value must be an object: {...}"},
    {"{'cluster':{'name':'c','members':[" THREE_MEMBERS "],'secret':'sesame'}}", "cluster.secret: " SECRET_RIGHT("16")},
    {WITH(",'tls':{'cert_file':'c'}"), "tls.key_file: is missing; expected the path of the certificate`s key"},
    {WITH(EXPOSED TLS_WITH("")), "listen.client: '0.0.0.0:2' " NO_PASSWORD},
    {WITH(EXPOSED TLS_WITH(",'client_certificates':true,'clients':false")), "listen.client: '0.0.0.0:2' " NO_PASSWORD},
    {WITH(EXPOSED TLS_WITH(",'optional':true") ",'requirepass':'sesame'"),
     "cluster.secret: is missing, so anyone could impersonate a cluster member; set it, require TLS for peers, or set "
     "'trusted_network': true"},

    /* The rest. */
    {WITH(",'priority':101"), "priority: 101 is invalid; expected a whole number from 0 to 100"},
    {WITH(",'priority':-1"), "priority: -1 is invalid; expected a whole number from 0 to 100"},
    {WITH(",'priority':'0'"), "priority: '0' is invalid; expected a whole number from 0 to 100"},
    {WITH(",'zone':1"),
     "zone: 1 is not a valid zone; expected up to 64 printable ASCII characters without spaces or quotes"},
    {WITH(",'zone':'a b'"),
     "zone: 'a b' is not a valid zone; expected up to 64 printable ASCII characters without spaces or quotes"},
    {WITH(",'fast_failover':1"), "fast_failover: 1 must be true or false"},
    {WITH(",'trusted_network':'yes'"), "trusted_network: 'yes' must be true or false"},
    {WITH_MEMBERS("{'id':1,'peer':'127.0.0.1:1','client':'192.0.2.1:2'}"),
     "cluster.members[0].client: '192.0.2.1:2' " NO_PASSWORD},
    {WITH_MEMBERS("{'id':2,'peer':'127.0.0.1:1','client':'192.0.2.1:2'},{'id':1,'peer':'127.0.0.1:3'}"),
     "cluster.members[0].client: '192.0.2.1:2' " NO_PASSWORD},
    {WITH(",'listen':{'client':'0.0.0.0:2'}"), "listen.client: '0.0.0.0:2' " NO_PASSWORD},
    {WITH(",'log':'debug'"), "log: 'debug' must be an object: {...}"},
    {WITH(",'log':{'masterauth':'x'}"), "log.masterauth: unknown setting; the settings here are level, format"},
    {WITH(",'log':{'file':'x'}"), "log.file: unknown setting; the settings here are level, format"},
    {WITH(",'log':{'level':'loud'}"),
     "log.level: 'loud' is not a log level; expected 'error', 'warn', 'info', 'debug' or 'trace'"},
    {WITH(",'log':{'level':2}"),
     "log.level: 2 is not a log level; expected 'error', 'warn', 'info', 'debug' or 'trace'"},
};

#define BAD_CONFIGS_COUNT (sizeof BAD_CONFIGS / sizeof BAD_CONFIGS[0])

/* Writes the text to json, cut at its size, with ' turned into " and ` into '. Returns json. */
static inline const char *unquoted(const char *text, char *json, size_t size)
{
    snprintf(json, size, "%s", text);
    for (char *at = json; *at != '\0'; at++)
        *at = *at == '\'' ? '"' : *at == '`' ? '\'' : *at;
    return json;
}

#endif
