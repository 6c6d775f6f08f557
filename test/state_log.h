/* state_log.h - the texts by which tests recognize events in a node's state log.
 *
 * Each text is the beginning of a string in src/, without a space at its end. "%d" stands for a number. Where the code
 * has "%s", the text may have any word. test/unit/project/state_log_test.c compares these texts with the code.
 * conf/manual/log-events.md says when each event is logged. */
#ifndef TEST_STATE_LOG_H
#define TEST_STATE_LOG_H

/* ---- Start and stop ---- */

#define EVENT_STARTED        "Started"
#define EVENT_OPENED_STORAGE "Opened storage"
#define EVENT_READ_THE_LOG   "Read the log"
#define EVENT_STOPPING       "Stopping"
#define EVENT_HANDING_OVER   "Handing over to"
#define EVENT_STOPPED        "Stopped"

/* ---- Roles ---- */

#define EVENT_FOLLOWER_TO_CANDIDATE "Pre-vote! STATE: FOLLOWER -> CANDIDATE"
#define EVENT_HAND_OVER             "Hand-over! STATE: FOLLOWER -> CANDIDATE"
#define EVENT_LEADER                "Leader! STATE: CANDIDATE -> LEADER"
#define EVENT_CANDIDATE_TO_FOLLOWER "Follower! STATE: CANDIDATE -> FOLLOWER"
#define EVENT_LEADER_TO_FOLLOWER    "Follower! STATE: LEADER -> FOLLOWER"

#define EVENT_PRE_VOTE         "Pre-vote!" /* in every round of pre-votes */
#define EVENT_CANDIDATE        "Candidate!"
#define EVENT_CURRENT_TERM     "Current Term:"
#define EVENT_FOLLOWING_LEADER "Following leader"
#define EVENT_LEADER_CLOSED    "Leader %d closed its connection"
#define EVENT_STILL_NO_LEADER  "Still no leader"
#define EVENT_AWAITING_ALL     "Waiting for all members"

/* The cause of an event is in the same line: cause="...". */
#define CAUSE_LEADER_SILENT "election timeout, leader"
#define CAUSE_LEADER_CLOSED "leader %d closed its connection"
#define CAUSE_HAND_OVER     "leader %d hands over"
#define CAUSE_OTHER_LEADS   "%d leads our term"
#define CAUSE_NO_MAJORITY   "no majority answered for"
#define CAUSE_TOLD_TO_STOP  "told to"
#define CAUSE_NO_SUCCESSOR  "heard no successor"

/* ---- Connections ---- */

#define EVENT_CONNECTED          "Connected to"
#define EVENT_LOST_CONNECTION    "Lost connection to"
#define EVENT_CLOSED_CONNECTION  "Closed the connection to"
#define EVENT_REFUSED_CONNECTION "Refused a connection from"
#define EVENT_CONNECTIONS_WAIT   "Connections have to wait"

#define EVENT_NOT_ENCRYPTED "What peers say to each other is neither encrypted nor authenticated"

#define EVENT_CLIENTS_CONNECT   "Clients connect to"
#define EVENT_NO_LEADER_ANSWERS "No leader answers"
#define EVENT_CLIENTS_LIMITED   "No more than %d clients can connect"
#define EVENT_CLIENTS_WAIT      "Clients have to wait"
#define EVENT_CLOSED_CLIENT     "Closed the connection of client"

/* ---- The log, and who belongs to the cluster ---- */

#define EVENT_BORN          "The cluster is born"
#define EVENT_NEW_FOLDER    "Our data folder is not known to the cluster"
#define EVENT_CAME_EMPTY    "We came back with an empty folder"
#define EVENT_OTHER_EMPTY   "Node %d came back with an empty folder"
#define EVENT_FOLDER_COUNTS "The cluster lists our data folder"
#define EVENT_APPLIED       "Applied index="
#define EVENT_ROUND_TRIP    "Round trip peer="

/* ---- Damage ---- */

#define EVENT_FOUND_DAMAGE  "Found damage on the disk"
#define EVENT_PASSED_DAMAGE "Passed over damage"
#define EVENT_LACKS_ENTRIES "Our log lacks entries that it had"
#define EVENT_HEALED        "Healed the damage"
#define CAUSE_LACKS_ENTRIES "our log lacks entries that it had"

#endif
