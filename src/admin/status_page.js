/* status_page.js - shows the answers of /cluster (survey.c), and remembers what restarted nodes have forgotten.
 * It draws only what a node has recorded. Texts enter the page only as text nodes.
 * Times are milliseconds by the wall clock of the page's node. */
/* eslint-env browser */
'use strict';

/**
 * @typedef {{id: number, state: string, lag?: number, round_trip_us?: number}} View
 * @typedef {{database: number, budget_bytes: number, memory_bytes: number, keys: number, hits: number,
 *     misses: number, evicted_keys: number}} CacheFigures
 * @typedef {{commit_index: number, memory_bytes: number, memory_bytes_max?: number, disk_bytes: number,
 *     free_bytes?: number, command_times: number[], caches?: CacheFigures[]}} Figures
 * @typedef {{at: number, role: string, term: number}} Change
 * @typedef {{id: number, answers: boolean, voter?: boolean, peer?: string, admin?: string, heard?: number,
 *     term?: number, figures?: Figures, roles?: Change[], role: string, view?: View, zone?: string,
 *     priority?: number, lag_us?: number, pauses?: {from: number, to: number}[]}} Member
 * @typedef {{term: number, leader: number, at?: number}} Election
 * @typedef {{cluster: string, uuid?: string, id: number, now: number, gathering: boolean, members: Member[],
 *     leader?: number, summary: {tone: string, headline: string, lines: string[]}, elections: Election[],
 *     why: string, latest_why?: string}} Cluster
 * @typedef {{cause: string, outage?: string, steps: string[][]}} Explanation
 * @typedef {{from: number, to: number, role: string}} Stretch
 * @typedef {{changes: Change[], gaps: Stretch[], heard: number, silence?: Stretch,
 *     samples: {at: number, figures: Figures}[]}} Past
 * @typedef {Node | string} Child
 */

const POLL_MS = 500, TIMEOUT_MS = 4000, CHART_POINTS = 120, KEPT_MAX = 500;
const SAMPLES_MAX = 11; // five seconds of reports
const STEP = /^(\S+Z) +([-+][\d.]+) ms {2}node (\d+) (.*)$/; // a line of RAFT WHY
const OUTAGE = / (?=No leader for )/; // the start of the second sentence in its first line

/** The tones of the members' states. Any other state is a warning.
 * @type {Record<string, string>} */
const TONES = {ok: 'good', down: 'bad', connected: '', unknown: ''};

/** @type {Map<number, Past>} */
const pasts = new Map();
/** @type {Map<number, Election>} */
const elections = new Map();
/** By term. 0 is a change of leader that has no successor yet.
 * @type {Map<number, Explanation>} */
const explanations = new Map();
/** @type {{writes: number[], latency: number[]}} */
const charts = {writes: [], latency: []};
/** @type {Cluster | undefined} */
let newest;
let chosenTerm = 0; // 0: the last change of leader
let latestTerm = 0; // the key of that change in `explanations`
let scrolledTo = 0; // where the chosen election's button was when it was scrolled into view
let uuid = '', headline = '', shownWhy = '';

// ---- Elements and words ----

/** @type {(id: string) => HTMLElement} */
const byId = id => /** @type {HTMLElement} */ (document.getElementById(id));

/** @type {(tag: string, classes: string, ...children: Child[]) => HTMLElement} */
function make(tag, classes, ...children) {
    const element = document.createElement(tag);
    element.className = classes;
    element.append(...children);
    return element;
}

/** Replaces only the children that differ, so that selections and the focus survive.
 * @type {(id: string, children: Node[]) => void} */
function fill(id, children) {
    const parent = byId(id), old = Array.from(parent.childNodes);
    children.forEach((child, i) => {
        if (i >= old.length)
            parent.append(child);
        else if (!child.isEqualNode(old[i]))
            old[i].replaceWith(child);
    });
    old.slice(children.length).forEach(child => child.remove());
}

/** @type {(value: number) => string} */
const rounded = value => value.toLocaleString('en', {maximumFractionDigits: value < 1 ? 2 : value < 100 ? 1 : 0});

/** @type {(us: number | undefined) => string} */
const duration = us => us === undefined ? '–' : us < 1e6 ? `${rounded(us / 1e3)} ms` : `${rounded(us / 1e6)} s`;

/** @type {(bytes: number | undefined) => string} */
function size(bytes) {
    if (bytes === undefined)
        return '–';
    const power = Math.min(4, Math.floor(Math.log2(Math.max(bytes, 1)) / 10));
    return `${rounded(bytes / 1024 ** power)} ${['B', 'KiB', 'MiB', 'GiB', 'TiB'][power]}`;
}

/** @type {(at: number, withDate?: boolean) => string} */
const clock = (at, withDate) =>
    new Date(at).toLocaleString('en-GB', withDate ? {dateStyle: 'medium', timeStyle: 'short'} : {timeStyle: 'medium'});

/** Converts a time of day such as "22:02:26 UTC" in a text to the browser's zone. day: a date near that time.
 * @type {(text: string, day: string) => string} */
const localized = (text, day) =>
    text.replace(/(\d\d:\d\d:\d\d) UTC/, (_, time) => clock(Date.parse(`${day.slice(0, 10)}T${time}Z`)));

/** @type {<T>(list: T[], item: T, max: number) => void} */
function keep(list, item, max) {
    list.push(item);
    list.splice(0, list.length - max);
}

// ---- What is known ----

/** @type {(member: Member) => Figures | undefined} */
const figuresOf = member => member.answers ? member.figures : undefined;

/** @type {(cluster: Cluster) => Member | undefined} */
const leaderOf = cluster => cluster.members.find(member => member.id === cluster.leader);

/** A node drops the notes of a trouble that has passed, so a report only adds to what the page knows.
 * @type {(member: Member, now: number) => void} */
function remember(member, now) {
    /** @type {Past} */
    const past = pasts.get(member.id) ?? {changes: [], gaps: [], heard: 0, samples: []};
    const {heard, roles, pauses, figures} = member;
    pasts.set(member.id, past);
    if (heard !== undefined && heard > past.heard + POLL_MS / 5 && roles !== undefined && roles.length > 0) {
        const isRestarted = roles[0].at > past.heard, to = roles[0].at;
        const gaps = (pauses ?? []).map(pause => ({...pause, role: 'silent'}));
        if (isRestarted && past.heard > 0)
            gaps.push({from: past.heard, to, role: 'unrecorded'});
        if (isRestarted && past.silence)
            gaps.push({...past.silence, to: Math.min(to, past.silence.to + TIMEOUT_MS)});
        gaps.filter(gap => gap.to > Math.max(gap.from, past.heard)).forEach(gap => keep(past.gaps, gap, KEPT_MAX));
        const last = past.changes[past.changes.length - 1], known = Math.max(past.heard, last?.at ?? 0);
        const news = roles.filter(({at}) => at > known), present = {...roles[roles.length - 1], at: known};
        const isSame = last?.role === present.role && last?.term === present.term;
        past.changes = past.changes.concat(news.length > 0 || isSame ? news : [present]).slice(-KEPT_MAX);
        if (isRestarted || past.silence || heard - past.heard > TIMEOUT_MS)
            past.samples = [];
        if (figures !== undefined)
            keep(past.samples, {at: heard, figures}, SAMPLES_MAX);
        past.heard = heard;
    }
    const from = past.silence?.from ?? (now - past.heard < TIMEOUT_MS ? past.heard : now);
    past.silence = member.answers ? undefined : {from, to: now, role: 'silent'};
}

/** Returns how much an explanation tells. A known cause counts for more than any number of steps. The direction of a
 * network fault breaks a tie, because only a quick survey can prove it, so the sentence could flicker.
 * @type {(explanation: Explanation) => number} */
const worthOf = ({cause, steps}) =>
    (/ because /.test(cause) ? 2e4 : /on record\.$/.test(cause) ? 0 : 1e4) + steps.length +
    (/ (both ways|one way)/.test(cause) ? 0.5 : 0);

/** Keeps the best explanation of each term, because a node that restarts or falls silent takes its notes with it.
 * @type {(why: string, askedTerm: number) => void} */
function rememberWhy(why, askedTerm) {
    const [first, ...lines] = why.trim().split('\n'), [cause, outage] = first.split(OUTAGE);
    const term = Number(/ in term (\d+)/.exec(cause)?.[1] ?? askedTerm), kept = explanations.get(term);
    const steps = lines.map(line => STEP.exec(line) ?? []).filter(step => step.length > 0);
    const explanation = {cause, outage: kept?.outage ?? (outage && localized(outage, steps[0][1])), steps};
    if (term === 0 || kept === undefined || worthOf(explanation) >= worthOf(kept))
        explanations.set(term, explanation);
    if (askedTerm === 0)
        latestTerm = term;
}

/** @type {(cluster: Cluster) => void} */
function rememberCluster(cluster) {
    if ((cluster.uuid ?? '') !== uuid) {
        [pasts, elections, explanations].forEach(map => map.clear());
        charts.writes.length = charts.latency.length = chosenTerm = 0;
        uuid = cluster.uuid ?? '';
    }
    cluster.members.forEach(member => remember(member, cluster.now));
    for (const election of cluster.elections) // it has no time once all who took part have restarted
        if (elections.get(election.term)?.at === undefined)
            elections.set(election.term, election);
}

/** Returns the writes a second, and the histogram of the commands of the last seconds on all members.
 * @type {(cluster: Cluster) => {writes: number | undefined, times: number[]}} */
function measure(cluster) {
    /** @type {number[]} */
    const times = [];
    let writes;
    for (const member of cluster.members) {
        const samples = pasts.get(member.id)?.samples ?? [];
        if (!member.answers || samples.length < 2)
            continue;
        const last = samples[samples.length - 1], earlier = samples[Math.max(0, samples.length - 3)];
        last.figures.command_times.forEach((count, i) => {
            times[i] = (times[i] ?? 0) + Math.max(0, count - samples[0].figures.command_times[i]);
        });
        const entries = last.figures.commit_index - earlier.figures.commit_index;
        if (member === leaderOf(cluster) || (writes === undefined && member.id === cluster.id))
            writes = Math.max(0, entries) * 1e3 / (last.at - earlier.at);
    }
    return {writes, times};
}

/** Estimates a quantile in microseconds. Bucket i ends at 2^i.
 * @type {(times: number[], share: number) => number | undefined} */
function quantile(times, share) {
    let rank = share * times.reduce((sum, count) => sum + count, 0);
    for (let i = 0; i < times.length; rank -= times[i++])
        if (times[i] > 0 && rank <= times[i])
            return 2 ** (i - 1) * (1 + rank / times[i]);
    return undefined;
}

// ---- The summary ----

/** A hidden tab is not updated, so its title makes no claim. */
function showTitle() {
    document.title = [document.hidden ? '' : headline, newest?.cluster ?? 'mailraft'].filter(Boolean).join(' · ');
}

/** @type {(tone: string, text: string, lines: Child[][]) => void} */
function showSummary(tone, text, lines) {
    headline = text;
    byId('summary').className = `card summary ${tone}`;
    fill('summary', [make('strong', '', headline), ...lines.map(line => make('p', '', ...line))]);
    showTitle();
}

function showLost() {
    const others = (newest?.members ?? []).filter(member => member.admin && member.id !== newest?.id).map(member => {
        const link = make('a', '', `node ${member.id}`);
        link.setAttribute('href', `${location.protocol}//${member.admin}/`);
        return link;
    });
    document.body.classList.add('lost');
    byId('link').textContent = 'Not connected';
    showSummary('bad', `This page cannot reach ${newest ? `node ${newest.id}` : 'its node'}`, [[
        newest ? `Showing the cluster as of ${clock(newest.now)}. Trying to reconnect.` : 'Trying to reconnect.',
        ...others.length > 0 ? [' You can also open this page on', ...others] : [],
    ]]);
    showWhy();
}

// ---- Figures and members ----

/** @type {(values: number[]) => Element} */
function chart(values) {
    const shape = (/** @type {string} */ tag) => document.createElementNS('http://www.w3.org/2000/svg', tag);
    const svg = shape('svg'), area = shape('polygon'), line = shape('polyline'), top = Math.max(1, ...values);
    const points = values.map((value, i) => `${100 * i / Math.max(1, values.length - 1)},${20 - 20 * value / top}`);
    svg.setAttribute('viewBox', '0 0 100 20');
    svg.setAttribute('preserveAspectRatio', 'none');
    svg.setAttribute('aria-hidden', 'true');
    area.setAttribute('points', ['0,20', ...points, '100,20'].join(' '));
    line.setAttribute('points', points.join(' '));
    svg.append(area, line);
    return svg;
}

/** @type {(used: number | undefined, all: number | undefined) => Child} */
function gauge(used, all) {
    if (used === undefined || !all)
        return '';
    const level = make('i', '');
    level.style.width = `${100 * used / all}%`;
    return make('div', 'gauge', level);
}

/** @type {(name: string, value: string, remark: string, picture: Child) => HTMLElement} */
const tile = (name, value, remark, picture) =>
    make('div', 'card', make('small', '', name), make('b', '', value), make('small', '', remark), picture);

/** @type {(cluster: Cluster) => void} */
function showTiles(cluster) {
    const {writes, times} = measure(cluster), median = quantile(times, 0.5);
    const all = cluster.members.flatMap(member => figuresOf(member) ?? []);
    const data = leaderOf(cluster)?.figures ?? all[0], limit = data?.memory_bytes_max;
    const disk = all.sort((one, other) => (one.free_bytes ?? 2 ** 63) - (other.free_bytes ?? 2 ** 63))[0];
    const free = disk?.free_bytes;
    if (writes !== undefined) {
        keep(charts.writes, writes, CHART_POINTS);
        keep(charts.latency, median ?? 0, CHART_POINTS);
    }
    fill('tiles', [
        tile('Writes per second', writes === undefined ? '–' : rounded(Math.round(writes)), 'committed log entries',
             chart(charts.writes)),
        tile('Median latency', duration(median),
             median === undefined ? 'no recent commands' : `99% within ${duration(quantile(times, 0.99))}`,
             chart(charts.latency)),
        tile('Memory', size(data?.memory_bytes), limit ? `of ${size(limit)}` : 'used by the dataset',
             gauge(data?.memory_bytes, limit)),
        tile('Disk', size(disk?.disk_bytes), free === undefined ? 'log and snapshot' : `at least ${size(free)} free`,
             gauge(disk?.disk_bytes, free === undefined ? undefined : disk.disk_bytes + free)),
    ]);
}

/** @type {(cells: Record<string, Child>) => HTMLElement} */
const row = cells => make('tr', '', ...Object.entries(cells).map(([label, content]) => {
    const cell = make('td', '', content);
    cell.dataset.label = label;
    return cell;
}));

/** @type {(cluster: Cluster, member: Member) => HTMLElement} */
function memberRow(cluster, member) {
    const {view, role, zone, priority} = member, figures = figuresOf(member), isLeader = member === leaderOf(cluster);
    const state = view === undefined || (view.state === 'connected' && !member.answers) ? 'unknown' : view.state;
    const tone = TONES[state] ?? 'warn';
    const placement = [zone && `zone ${zone}`, priority !== undefined && `priority ${priority}`];
    const remarks = [member.peer ?? '', placement.filter(Boolean).join(', ')].filter(Boolean);
    const cells = {
        'Node': make('span', '', make('b', '', `Node ${member.id}`), ...remarks.map(text => make('small', '', text))),
        'Role': make('span', `role ${role}`, role === 'silent' ? 'no answer' : role),
        'State': make('span', `state ${tone}`, state),
        'Term': member.answers ? `${member.term ?? '–'}` : '–',
        'Lag': view?.lag === undefined ? '–' : rounded(view.lag),
        'Copy age': member.lag_us === undefined ? '–' : `${rounded(member.lag_us / 1e6)} s`,
        'Round trip': duration(isLeader ? undefined : view?.round_trip_us),
        'Memory': size(figures?.memory_bytes),
        'Disk free': size(figures?.free_bytes),
    };
    return row(cells);
}

/** Shows the leader's figures, because only a leader counts hits and misses.
 * @type {(cluster: Cluster) => void} */
function showCaches(cluster) {
    const caches = leaderOf(cluster)?.figures?.caches ?? [];
    byId('caches').hidden = caches.length === 0;
    fill('cache-rows', caches.map(cache => row({
        'Database': make('div', '', make('b', '', `Database ${cache.database}`),
                         gauge(cache.memory_bytes, cache.budget_bytes)),
        'Size': size(cache.memory_bytes),
        'Budget': size(cache.budget_bytes),
        'Keys': rounded(cache.keys),
        'Hits': rounded(cache.hits),
        'Misses': rounded(cache.misses),
        'Hit rate': cache.hits + cache.misses > 0 ? `${rounded(100 * cache.hits / (cache.hits + cache.misses))}%` : '–',
        'Evicted': rounded(cache.evicted_keys),
    })));
}

// ---- The timeline ----

/** Returns the stretches of a member's lane, from its own reports. Later ones cover earlier ones. A leader that is
 * paused or cut off learns of the next election only later, but is deposed from that election on.
 * @type {(member: Member, sorted: Election[]) => Stretch[]} */
function stretchesOf(member, sorted) {
    const {changes, gaps, heard, silence} = /** @type {Past} */ (pasts.get(member.id));
    return changes.flatMap(({at: from, role, term}, i) => {
        const to = changes[i + 1]?.at ?? heard;
        const successors = sorted.filter(election => role === 'leader' && election.term > term);
        const end = Math.max(from, Math.min(to, ...successors.map(({at}) => at ?? to)));
        return [{from, to: end, role}, ...end < to ? [{from: end, to, role: 'deposed'}] : []];
    }).concat(gaps, silence ?? []);
}

/** Makes the children of an element one button for each term. Buttons stay, so that they keep the focus.
 * @type {(id: string, terms: number[], dress: (button: HTMLElement, term: number) => void) => void} */
function showButtons(id, terms, dress) {
    const parent = byId(id), old = /** @type {HTMLElement[]} */ (Array.from(parent.children));
    old.filter(button => !terms.includes(Number(button.dataset.term))).forEach(button => button.remove());
    terms.forEach((term, i) => {
        const button = old.find(each => Number(each.dataset.term) === term) ?? make('button', '');
        button.dataset.term = `${term}`;
        button.onclick = () => choose(term);
        button.setAttribute('aria-pressed', `${term === chosenTerm}`);
        dress(button, term);
        if (parent.children[i] !== button)
            parent.insertBefore(button, parent.children[i] ?? null);
    });
}

/** Shrinks each flag that would overlap another to a tick. The chosen term keeps its number, and then newer ones do. */
function thinOutFlags() {
    const flags = Array.from(byId('flags').children).reverse();
    const chosen = flags.filter(flag => flag.getAttribute('aria-pressed') === 'true');
    flags.forEach(flag => flag.classList.remove('tick'));
    const boxes = new Map([...chosen, ...flags].map(flag => [flag, flag.getBoundingClientRect()]));
    /** @type {DOMRect[]} */
    const taken = [];
    boxes.forEach((box, flag) => {
        if (taken.some(other => box.left < other.right + 2 && other.left < box.right + 2))
            flag.classList.add('tick');
        else
            taken.push(box);
    });
}

/** @type {(cluster: Cluster) => void} */
function showTimeline(cluster) {
    const sorted = Array.from(elections.values()).sort((one, other) => other.term - one.term).slice(0, KEPT_MAX);
    const lanes = cluster.members.map(member => stretchesOf(member, sorted));
    const last = Math.max(cluster.now - TIMEOUT_MS, ...Array.from(pasts.values(), ({heard}) => heard));
    const first = lanes.flat().reduce((at, stretch) => Math.min(at, stretch.from), last - 10000);
    const span = Math.min(last - first, Number(/** @type {HTMLSelectElement} */ (byId('span')).value));
    const start = last - span, percent = (/** @type {number} */ at) => 100 * Math.max(0, at - start) / span;
    const width = byId('lanes').clientWidth;
    fill('lanes', lanes.map((stretches, i) => make('div', 'lane', make('b', '', `Node ${cluster.members[i].id}`),
        make('div', 'track', ...stretches.filter(stretch => stretch.to >= start).map(({from, to, role}) => {
            const share = percent(to) - percent(from), pixels = share * width / 100;
            const isGap = role === 'silent' || role === 'unrecorded';
            const label = isGap || pixels < 22 ? '' : pixels < 76 ? role[0].toUpperCase() : role;
            const bar = make('i', role, label);
            bar.style.left = `${percent(from)}%`;
            bar.style.width = `${share}%`;
            return bar;
        })))));
    fill('axis', [0, 1, 2, 3, 4].map(i => make('span', '', i < 4 ? clock(start + span * i / 4, span > 864e5) : 'now')));
    showButtons('flags', sorted.filter(({at = 0}) => at >= start).map(({term}) => term).reverse(), (button, term) => {
        button.textContent = `${term}`;
        button.setAttribute('aria-label', `The election of term ${term}`);
        button.style.left = `${percent(elections.get(term)?.at ?? 0)}%`;
    });
    thinOutFlags();
    showChoices(sorted);
}

/** Scrolls to the chosen button when it has moved, so that the user can still scroll elsewhere.
 * @type {(sorted: Election[]) => void} */
function showChoices(sorted) {
    showButtons('elections', [0, ...sorted.map(({term}) => term)], (button, term) => {
        const {leader, at} = elections.get(term) ?? {}, isOld = at !== undefined && (newest?.now ?? at) - at > 864e5;
        const text = term === 0 ? 'Latest' : `Term ${term}, node ${leader}\n${at ? clock(at, isOld) : 'no record'}`;
        if (button.textContent !== text)
            button.textContent = text;
    });
    const list = byId('elections'), chosen = /** @type {HTMLElement} */ (list.querySelector('[aria-pressed=true]'));
    if (chosen !== null && chosen.offsetLeft !== scrolledTo) {
        scrolledTo = chosen.offsetLeft;
        list.scrollLeft = scrolledTo - (list.clientWidth - chosen.offsetWidth) / 2;
    }
}

// ---- An election ----

/** Returns what the page can say about the chosen term.
 * @type {() => Explanation} */
function chosenExplanation() {
    const term = chosenTerm || latestTerm, kept = explanations.get(term), election = elections.get(term);
    const isFirst = Array.from(elections.keys()).every(other => other >= term);
    if (kept !== undefined && (!/on record\.$/.test(kept.cause) || !election || (isFirst && kept.steps.length > 0)))
        return kept;
    const time = election?.at === undefined ? '' : ` at ${clock(election.at)}`;
    const fact = election ? `Node ${election.leader} was elected in term ${term}${time}. ` : '';
    const reason = kept ? 'Restarts or later elections have erased the details.' :
        document.body.classList.contains('lost') ? 'The details cannot be fetched now.' : 'Fetching the details.';
    return {cause: fact + reason, outage: kept?.outage, steps: kept?.steps ?? []};
}

/** The times of the steps waver from response to response, so only other words renew them. */
function showWhy() {
    const {cause, outage, steps} = chosenExplanation();
    const members = newest?.members ?? [], ids = members.map(({id}) => id);
    const present = [...(newest?.why ?? '').trim().split('\n').slice(1).filter(line => !STEP.test(line)),
                     ...members.filter(member => !member.answers).map(({id}) => `No answer from node ${id}.`)];
    const words = [cause, outage, ids, present, steps.map(step => step.slice(3))].join();
    if (words === shownWhy)
        return;
    shownWhy = words;
    /** @type {Record<string, string>} */
    const roles = {};
    let ms = 0;
    const items = steps.map(([, , pause, id, text]) => {
        roles[id] = /^(wins|leads)/.test(text) ? 'leader' : /^(stands|asks) for/.test(text) ? 'candidate' :
            /^(follows|becomes a follower|has started)/.test(text) ? 'follower' :
            roles[id] ?? (cause.startsWith(`Node ${id}`) && !/on record/.test(cause) ? 'leader' : 'follower');
        ms += Number(pause);
        const rails = ids.slice(0, 7).map(each => make('i', '', `${each}` === id ? make('b', roles[id], id) : ''));
        const dots = make('span', 'rails', ...rails);
        dots.setAttribute('aria-hidden', 'true');
        const time = make('time', '', ms < 100 ? `${ms.toFixed(1)} ms` : duration(ms * 1000));
        const isVote = /^(asks for votes|wins|(grants|refuses) node \d+ its vote)/.test(text);
        return make('li', isVote ? 'vote' : '', time, dots, make('span', '', `Node ${id} ${text}`));
    });
    const began = steps.length > 0 ? [`The first step was at ${clock(Date.parse(steps[0][1]))}.`] : [];
    const remarks = [...began, ...present].join(' ');
    const verdict = make('div', '', ...outage ? [make('p', 'outage', outage)] : [], make('p', 'cause', cause));
    fill('why', [verdict, make('ol', 'steps', ...items), make('p', 'soft', remarks)]);
}

// ---- Asking ----

/** @type {(cluster: Cluster, askedTerm: number) => void} */
function show(cluster, askedTerm) {
    byId('cluster').textContent = cluster.cluster === 'mailraft' ? '' : cluster.cluster; // follows the brand
    if (cluster.gathering && !cluster.members.every(member => member.answers))
        return showSummary('', 'Querying the nodes', [['This takes two seconds if a node is not responding.']]);
    document.body.classList.remove('lost');
    byId('link').textContent = `Live, from node ${cluster.id}`;
    newest = cluster;
    byId('main').hidden = false;
    rememberCluster(cluster);
    rememberWhy(cluster.why, askedTerm);
    if (askedTerm !== 0 && cluster.latest_why !== undefined)
        rememberWhy(cluster.latest_why, 0);
    showSummary(cluster.summary.tone, cluster.summary.headline, cluster.summary.lines.map(line => [line]));
    showTiles(cluster);
    fill('members', cluster.members.map(member => memberRow(cluster, member)));
    showCaches(cluster);
    showTimeline(cluster);
    showWhy();
}

/** @type {(term: number) => void} */
function choose(term) {
    chosenTerm = term;
    if (newest !== undefined)
        showTimeline(newest);
    showWhy();
}

/** A hidden tab asks nothing, so that it costs the cluster nothing. */
async function poll() {
    const term = chosenTerm, timeout = new AbortController();
    const timer = setTimeout(() => timeout.abort(), TIMEOUT_MS);
    try {
        if (document.hidden)
            return;
        /** @type {Cluster | undefined} */
        const cluster = await fetch(`cluster?term=${term}`, {signal: timeout.signal})
            .then(response => response.ok ? response.json() : undefined).catch(() => undefined);
        if (cluster === undefined)
            return showLost();
        show(cluster, term);
    } catch (error) {
        document.body.classList.add('lost');
        byId('link').textContent = 'Not live';
        showSummary('bad', 'This page cannot read the data from its node', [['Reload the page after an upgrade.']]);
        throw error;
    } finally {
        clearTimeout(timer);
        setTimeout(poll, term === chosenTerm ? POLL_MS : 0);
    }
}

byId('span').onchange = () => choose(chosenTerm);
document.onvisibilitychange = showTitle;
poll();
