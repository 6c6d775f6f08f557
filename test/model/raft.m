-- raft.m - Raft with mailraft's rules for damaged logs, lost data folders and vouches, in Murphi, for the model checker
-- Rumur. Each rule names the functions that it stands for. check.py sets the bounds, and plants faults.
--
-- Folders:   the actors are data folders, each with its process. Folders 1 to 3 have founded the cluster as members 1
--            to 3. Folder 4 is an empty one for member 1, and folder 5 for member 2. A lost folder simply takes no
--            further step. So it may also return at any time, and even run beside its successor.
-- Entries:   are numbers: 23 is the entry of term 2 with index 3. So "less up to date" (the paper, section 5.4.1) is <.
--            All entries ever made form a tree, and a log is named by its last entry. That is log matching (section
--            5.3), which holds as long as each term has one leader.
-- Terms:     follow one another here. A folder's term only grows, and it adopts a later term before it votes in it or
--            takes its entries. So any real run can be sorted by terms, and no folder sees a difference. (The terms are
--            "communication-closed layers": Elrad and Francez, 1982.) Terms without a leader are skipped.
-- Messages:  have no queues. Whatever the leader could have sent may arrive at any later time of its term, often, or
--            never. An acknowledgement may be counted at any later time. An election is one step.
-- Crashes:   a follower's step includes its sync, so its crash is only a pause. A leader sends before it syncs.
-- Left out:  the time until all founders know of the birth, snapshots, reads, and full disks. So is damage that undoes
--            a truncation of the log. Timeouts, pre-votes and the waits before a change of members only forbid steps.

const
  TERMS: 3;         -- the election of one more is checked, too
  PROPOSALS: 2;     -- entries beside the first one of each term
  DAMAGES: 2;
  EMPTY_FOLDERS: 0;
  VOTERS: 3;        -- at the start; the other members are learners
  CHANGES: 0;       -- 1: an operator may change the voters
  VOUCHES: 0;       -- 1: the leader may vouch for entries
  LOST_MARKS: 0;    -- 1: a damage may be the loss of an end mark

  UNBOUNDED: 9;     -- as an index: any entry of the term

type
  Member: 1..3;
  Folder: 1..3 + EMPTY_FOLDERS;
  Term: 1..TERMS;
  Index: 1..TERMS + PROPOSALS;
  Entry: 0..10 * TERMS + UNBOUNDED; -- 0: none

  Config: record                                       -- struct configuration
    entry: Entry;                                      -- the CONFIG entry that holds it
    listed: array [Member] of 0..3 + EMPTY_FOLDERS;    -- data_ids; 0: taken out
    votes: array [Member] of boolean;
    announces: boolean;                                -- joining_id or leaving_id is set
  end;

var
  term: Term;
  leader: 0..3 + EMPTY_FOLDERS;                        -- 0: it has died or resigned
  match: array [Folder] of Entry;                      -- as acknowledged to the leader, or as synced by itself
  vouched: array [Folder] of Entry;                    -- in the present term; it outlives the leader
  committed: Entry;

  node: array [Folder] of record
    log: Entry;
    voted_for: 0..3;                                   -- a member, not a folder; 0: none
    debt: Entry;                                       -- the last entry that the log may have had before its damage
    led: Entry;                                        -- the last entry that this process has made as a leader
    given_up: Entry;                                   -- the last entry that this process has cut off

    -- With an unbounded debt: the last entry of the term's leader when this process started. No heartbeat for this
    -- process names an earlier one.
    at_start: Entry;

    doubt: Entry;                                      -- like the debt, after a start without an end mark
    best: Entry;                                       -- the best answer to that process ...
    has_answer: array [Member] of boolean;             -- ... who has given one in this round ...
    is_second_round: boolean;                          -- ... and which round that is
  end;

  -- What the leader of each term has done. The nodes learn of it only as far as the rules say.
  history: array [Term] of record
    before: Entry;                                     -- its log when it was elected
    last: Entry;
    config: array [0..PROPOSALS] of Config;            -- in force at each of its entries
  end;

  proposals: 0..PROPOSALS;
  damages: 0..DAMAGES;
  has_lost_unseen: boolean;                            -- a log has lost entries together with its end mark

---- Logs ----

function member(f: Folder): Member;
begin return (f - 1) % 3 + 1; end;

function later(a: Entry; b: Entry): Entry;
begin return a > b ? a : b; end;

-- Returns the entry of a log at an index. Beyond the log's end, that is its last entry.
function entry_at(log: Entry; index: 0..UNBOUNDED): Entry;
var e: Entry;
begin
  e := log;
  while e != 0 & history[e / 10].before % 10 >= index do e := history[e / 10].before; end;
  return e % 10 > index ? e / 10 * 10 + index : e;
end;

function has(log: Entry; e: Entry): boolean;
begin return entry_at(log, e % 10) = e; end;

function previous(e: Entry): Entry;
begin return entry_at(e, e % 10 - 1); end;

function place_in_term(e: Entry): 0..PROPOSALS;
begin return e % 10 - history[e / 10].before % 10 - 1; end;

---- Who counts ----

-- The newest CONFIG entry of a log counts, even before it is committed: `membership_adopt`.
function config(log: Entry): Config;
begin return history[log / 10].config[place_in_term(log)]; end;

-- `quorum_is_listed`
function lists(log: Entry; f: Folder): boolean;
begin return log != 0 & history[log / 10].config[place_in_term(log)].listed[member(f)] = f; end;

function is_voter(log: Entry; m: Member): boolean;
begin return history[log / 10].config[place_in_term(log)].votes[m]; end;

-- `quorum_counts`
function counts(log: Entry; f: Folder): boolean;
begin return is_voter(log, member(f)) & lists(log, f); end;

-- A voter whose folder is taken out still raises the majority: `quorum_voters`.
function voters(log: Entry): 0..3;
var n: 0..3;
begin
  n := 0;
  for m: Member do if is_voter(log, m) then n := n + 1; end; end;
  return n;
end;

-- Returns whether the newest CONFIG entry is committed, which a node may hear at once: `server_is_settled`.
function is_settled(log: Entry): boolean;
var c: Config;
begin
  c := config(log);
  return has(committed, c.entry);
end;

---- Steps that several rules share ----

procedure step_down();
begin
  leader := 0;
  clear match;
end;

-- A debt ends when the log is as up to date, and for no other reason: `end_debt`.
procedure end_debt(f: Folder);
begin
  if node[f].log >= node[f].debt then node[f].debt := 0; end;
  if node[f].log >= node[f].doubt then node[f].doubt := 0; end;
  if node[f].doubt % 10 != UNBOUNDED then
    node[f].best := 0;
    clear node[f].has_answer;
    node[f].is_second_round := false;
  end;
  if later(node[f].debt, node[f].doubt) != 10 * term + UNBOUNDED then -- these two no longer matter
    node[f].at_start := 0;
    node[f].given_up := 0;
  end;
end;

-- `entries_append`, `healing_led`
procedure append(c: Config);
begin
  alias n: node[leader] do
    n.log := 10 * term + n.log % 10 + 1;
    n.led := DAMAGES > 0 ? n.log : 0;
    history[term].last := n.log;
    history[term].config[place_in_term(n.log)] := c;
  end;
end;

---- Elections ----

-- Of two voters, each has every committed entry, unless the voters may have changed: `healing_has_all`, `keeps_voters`.
function has_all(f: Folder): boolean;
var c: Config;
begin
  c := config(node[f].log);
  if voters(node[f].log) != 2 | !counts(node[f].log, f) | c.announces then return false; end;
  if is_settled(node[f].log) then return true; end;
  c := config(previous(c.entry));
  return !c.announces;
end;

-- A damaged node speaks for the log that it had. A former leader has all entries of its term, so it satisfies even an
-- unbounded debt of that term: `healing_objects`, `healing_has_whole_term`.
function debt_objects(f: Folder; candidate: Folder): boolean;
var theirs: Entry;
begin
  theirs := node[candidate].log;
  if theirs = node[candidate].led then theirs := theirs / 10 * 10 + UNBOUNDED; end;
  return theirs < later(node[f].debt, node[f].doubt) & !has_all(candidate);
end;

-- A folder that neither log lists may have forgotten its promises: `has_forgotten`.
function has_forgotten(f: Folder; candidate: Folder): boolean;
begin return !lists(node[f].log, f) & !lists(node[candidate].log, f); end;

-- A listed voter without a debt may stand and win. So may one whose newest CONFIG entry has just removed it:
-- `may_stand`, `membership_obstacle`, `note_answer`.
function may_stand(f: Folder): boolean;
var c: Config;
begin
  if node[f].doubt != 0 then return false; end;
  if node[f].debt != 0 | !lists(node[f].log, f) then return false; end;
  c := config(node[f].log);
  return c.votes[member(f)] | (c.entry != 11 & counts(previous(c.entry), f));
end;

-- A vote is repeated for the same member, whatever its folder: `vote_refusal`.
function is_bound(f: Folder; candidate: Folder): boolean;
begin return node[f].voted_for != 0 & node[f].voted_for != member(candidate); end;

-- Returns whether a folder grants its vote, and the candidate counts it. A vote does not name its folder, so it counts
-- only if it is from the process that has sent the member's latest hello: `vote_refusal`, `handle_vote`, `note_answer`.
function elects(f: Folder; candidate: Folder): boolean;
begin
  if member(f) = member(candidate) then return f = candidate & counts(node[f].log, f); end;
  return node[candidate].log >= node[f].log & !debt_objects(f, candidate) & !has_forgotten(f, candidate) &
    counts(node[candidate].log, f);
end;

-- A candidate wins with the votes of a and b, because no majority of up to three voters needs more. If its own vote
-- counts, that is a: `stand`, `count_votes`.
ruleset candidate: Folder; a: Folder; b: Folder do
  alias c: node[candidate] do
    rule "elect"
      (a = candidate | (a <= b & c.log != 0 & !counts(c.log, candidate))) & may_stand(candidate) &
      (member(a) != member(b) | voters(c.log) = 1) & elects(b, candidate) & elects(a, candidate)
    ==> begin
      -- The same election must be impossible in the present term. A node with entries of that term has not stood in it.
      assert c.voted_for != 0 | c.log / 10 = term | is_bound(a, candidate) | is_bound(b, candidate)
        "a term has one leader";
      assert has(c.log, committed) "every leader has all committed entries";
      cover "a node votes with a debt" node[b].debt != 0;
      cover "a former leader satisfies an unbounded debt" c.log < node[b].debt & !has_all(candidate);
      cover "one of two voters satisfies any debt" c.log < node[b].debt & c.log != c.led;
      cover "one of two voters does so with an open CONFIG entry"
        c.log < node[b].debt & c.log != c.led & !is_settled(c.log);
      cover "a folder that has rejoined leads" candidate > 3;
      if term = TERMS then return; end;
      step_down();
      clear vouched;
      term := term + 1;
      for f: Folder do
        node[f].voted_for := f = candidate | f = a | f = b ? member(candidate) : 0;
        end_debt(f);
      end;
      leader := candidate;
      history[term].before := c.log;
      append(config(c.log));
    end;
  end;
end;

---- Replication ----

-- `proposals_take`
rule "write"
  leader != 0 & proposals < PROPOSALS
==> begin
  proposals := proposals + 1;
  append(config(node[leader].log));
end;

-- A follower gets the leader's log up to index i, and acknowledges only that, with or without a debt: `append_take`,
-- `add_missing`, `replication_is_of_the_past`. To save states, match keeps only what can still lead to a commit.
ruleset f: Folder; i: Index do
  alias e: entry_at(history[term].last, i); is_news: leader != 0 & e / 10 = term & e > later(committed, match[f]) do
    rule "follow"
      f != leader & e % 10 = i & (is_news | !has(node[f].log, e))
    ==> begin
      if !has(node[f].log, e) then node[f].log := e; end;
      if is_news then match[f] := e; end;
      cover "a leader heals a log" node[f].debt != 0 & node[f].log >= node[f].debt;
      end_debt(f);
    end;
  end;
end;

-- Returns whether a majority has an entry. syncs: the leader's own disk has it, too. `quorum_reached`
function is_on_majority(e: Entry; syncs: boolean): boolean;
var n: 0..5;
begin
  n := 0;
  for f: Folder do
    if (match[f] >= e | (f = leader & syncs)) & counts(node[leader].log, f) then n := n + 1; end;
  end;
  return 2 * n > voters(node[leader].log);
end;

-- The leader commits an entry of its own term. Its own sync comes as late as it can: `replication_count`.
ruleset i: Index do
  alias e: 10 * term + i do
    rule "commit"
      leader != 0 & e > committed & has(node[leader].log, e) & is_on_majority(e, true)
    ==> begin
      if !is_on_majority(e, false) then match[leader] := e; end;
      committed := e;
      for f: Folder do
        cover "a folder that has rejoined helps to commit" f > 3 & match[f] >= e & counts(node[leader].log, f);
        if f != leader & match[f] <= e then match[f] := 0; end;
      end;
    end;
  end;
end;

-- The leader syncs an entry of its term, and vouches for it to a folder with which it is a majority. The first entry of
-- its term and its newest CONFIG entry must be committed: `is_safe`, `due_index`, `vouch_take`.
ruleset f: Folder; i: Index do
  alias e: 10 * term + i do
    rule "vouch"
      VOUCHES > 0 & leader != 0 & f != leader & e > later(committed, vouched[f]) & has(node[leader].log, e) &
      counts(node[leader].log, f) & (counts(node[leader].log, leader) | voters(node[leader].log) = 1) &
      is_settled(node[leader].log) & committed >= 10 * term
    ==> begin
      match[leader] := later(match[leader], e);
      vouched[f] := e;
    end;
  end;
end;

-- A follower commits a part of the vouched log that it has, even if the leader has died since: `commit_vouched`.
ruleset f: Folder; i: Index do
  alias e: entry_at(vouched[f], i) do
    rule "commit alone"
      e % 10 = i & i > committed % 10 & has(node[f].log, e)
    ==> begin
      cover "a follower commits after its leader has died" leader = 0;
      cover "a follower commits behind an open CONFIG entry" leader != 0 & !is_settled(node[leader].log);
      committed := e;
    end;
  end;
end;

-- The leader dies, and keeps its log up to index i. It loses only entries that it has not synced: `recovery_run`.
ruleset i: Index do
  rule "crash"
    leader != 0 & i <= node[leader].log % 10 & i >= later(match[leader], history[term].before) % 10
  ==> begin
    node[leader].log := entry_at(node[leader].log, i);
    node[leader].led := 0;
    step_down();
  end;
end;

-- This differs from a crash only in the field led: `check_quorum`.
rule "resign" leader != 0 & DAMAGES > 0 ==> begin step_down(); end;

---- Damage and healing. A leader with damage first takes the step "crash" ----

ruleset f: Folder; i: Index do
  alias n: node[f] do
    -- Entry i is unreadable. The log ends before it, and the node owes what it had: `cut_log`, `add_to_remnant`.
    rule "find a hole"
      damages < DAMAGES & f != leader & i <= n.log % 10
    ==> begin
      damages := damages + 1;
      n.debt := later(n.debt, n.log);
      n.given_up := later(n.given_up, n.log);
      n.log := entry_at(n.log, i - 1);
      end_debt(f);
    end;

    -- A start finds the log lost from index i on. It may have had any entry up to the ballot's term: `owe_end`.
    rule "lose the end"
      damages < DAMAGES & f != leader & i <= n.log % 10 + 1
    ==> begin
      damages := damages + 1;
      n.debt := 10 * term + UNBOUNDED;
      n.log := entry_at(n.log, i - 1);
      n.led := 0;
      n.given_up := 0;
      n.at_start := history[term].last;
      n.doubt := 0; -- the debt covers it
      end_debt(f);
    end;

    -- A start finds no end mark, and cannot see that the log is lost from index i on. No rule could save an entry of
    -- which all copies are lost in this way, so only one start loses entries, and another voter has the committed
    -- ones: `doubt_begin`.
    rule "lose the mark"
      LOST_MARKS > 0 & damages < DAMAGES & f != leader & i <= n.log % 10 + 1 & i > 1 &
      (i > n.log % 10 |
       (!has_lost_unseen & exists g: Folder do g != f & counts(committed, g) & has(node[g].log, committed) end))
    ==> begin
      damages := damages + 1;
      has_lost_unseen := has_lost_unseen | i <= n.log % 10;
      n.doubt := 10 * term + UNBOUNDED;
      n.log := entry_at(n.log, i - 1);
      n.led := 0;
      n.best := 0;
      clear n.has_answer;
      n.is_second_round := false;
      n.at_start := history[term].last;
    end;

    -- A heartbeat for this process says that the leader's log ended at index i: `healing_bound_debt`, `healing_heard`.
    alias bound: 10 * term + i do
      rule "bound the debt"
        n.debt = 10 * term + UNBOUNDED & has(history[term].last, bound) & bound >= n.at_start & bound >= n.given_up
      ==> begin
        cover "a heartbeat bounds a debt" n.log < bound;
        n.debt := bound;
        end_debt(f);
      end;

      -- `doubt_lower`
      rule "bound the doubt"
        n.doubt = 10 * term + UNBOUNDED & has(history[term].last, bound) & n.at_start <= bound
      ==> begin
        n.doubt := bound;
        end_debt(f);
      end;
    end;
  end;
end;

-- An announcement names no member here, so it puts all of them into the electorate: `is_in_electorate`.
function is_in_electorate(log: Entry; m: Member): boolean;
var c: Config;
begin
  c := config(log);
  return c.votes[m] | c.announces;
end;

-- Folder g tells a node with a doubt what it owes. The best answer in two rounds bounds the doubt:
-- `doubt_take_request`, `doubt_take_response`, `end_round`.
ruleset f: Folder; g: Folder do
  alias n: node[f] do
    rule "answer a doubt"
      n.doubt % 10 = UNBOUNDED & g != f & node[g].log != 0 & !n.has_answer[member(g)] & lists(n.log, g) &
      is_in_electorate(n.log, member(g)) &
      forall m: Member do is_in_electorate(n.log, m) = is_in_electorate(node[g].log, m) end
    ==> begin
      n.has_answer[member(f)] := true;
      n.has_answer[member(g)] := true;
      n.best := later(n.best, later(node[g].log, node[g].debt));
      if forall m: Member do n.has_answer[m] | !is_in_electorate(n.log, m) end then
        cover "the voters bound a doubt" n.is_second_round & n.log < n.best;
        if n.is_second_round & n.best < n.doubt then n.doubt := n.best; end;
        n.is_second_round := true;
        clear n.has_answer;
        end_debt(f);
      end;
    end;
  end;
end;

-- A node gets an entry of term t from another log, or from behind a hole. Here, any entry ever made may turn up. It is
-- only added at the log's end, and is not acknowledged: `rescue_take`, `extend_log`.
ruleset f: Folder; t: Term do
  alias n: node[f]; e: 10 * t + n.log % 10 + 1 do
    rule "rescue"
      damages > 0 & f != leader & has(history[t].last, e) & previous(e) = n.log
    ==> begin
      n.log := e;
      cover "a log heals without a leader" n.debt != 0 & e >= n.debt & leader = 0;
      end_debt(f);
    end;
  end;
end;

---- Changes of folders and voters ----

-- There is one change at a time, and none before the leader has committed an entry of its term: `joining_may_change`.
function may_change(): boolean;
begin return leader != 0 & proposals < PROPOSALS & committed / 10 = term & is_settled(node[leader].log); end;

-- `joining_append`
procedure change(var c: Config);
begin
  proposals := proposals + 1;
  c.entry := node[leader].log + 1;
  append(c);
end;

-- A voter's other folder is taken in by two entries, of which the first only takes the listed folder out. Here, any
-- folder may ask for that, even one that was replaced: `due_data_id`, `change_folder`.
ruleset asking: Folder do
  alias m: member(asking) do
    rule "change a folder"
      may_change() & m != member(leader) & !lists(node[leader].log, asking)
    ==> var c: Config;
    begin
      c := config(node[leader].log);
      c.listed[m] := c.listed[m] != 0 & c.votes[m] ? 0 : asking;
      cover "a lost folder returns" c.listed[m] = m;
      change(c);
    end;
  end;
end;

-- A vote changes only after an entry that has announced it. The new entry may announce a further change. With m = 0,
-- it changes no vote, as for a new address: `changes_take`, `promote`, `dismiss`, `update_members`.
ruleset m: 0..3; announces: boolean do
  rule "change a voter"
    CHANGES > 0 & may_change() & m != member(leader)
  ==> var c: Config;
  begin
    c := config(node[leader].log);
    if c.announces & m != 0 then c.votes[m] := !c.votes[m]; end;
    c.announces := announces;
    if exists voter: Member do c.votes[voter] end then change(c); end;
  end;
end;

---- The start ----

-- The founders have committed entry 11. Voters without an empty folder are alike, so only one of them need lead.
ruleset first: 1..1 + EMPTY_FOLDERS do
  startstate
  var c: Config;
  begin
    clear node;
    clear history;
    clear match;
    clear vouched;
    clear c;
    proposals := 0;
    damages := 0;
    has_lost_unseen := false;
    term := 1;
    leader := first;
    c.entry := 11;
    for m: Member do
      c.listed[m] := m;
      c.votes[m] := m <= VOTERS;
      node[m].voted_for := first;
    end;
    append(c);
    for m: Member do node[m].log := 11; end;
    match[leader] := 11;
    committed := 11;
  end;
end;
