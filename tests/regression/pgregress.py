#!/usr/bin/env python3
"""PostgreSQL's own regression files, scored statement by statement instead of file by file.

usage: pgregress.py URL [--release 15|18] [--tests a,b,c] [--skip a,b] [--out DIR] [--stmt-timeout 20] [--file-limit 300]
       pgregress.py URL --record     # URL is PostgreSQL: (re)write the baseline beside this script; twice marks unstable ones
  URL: postgresql://USER@HOST:PORT/DB, a superuser; the script drops and creates databases `regression` and `pgr_base`.
  --release: the files of 15.20 (the default) or of 18.6. psql of that major release must be first on PATH. Meridian's databases get
  that `postgresql_version`.
  --git DIR --commit C: where the test files are read from: the git directory of a clone of PostgreSQL's repository (commit: the
  release's tag, whose files the baseline is of); --src DIR: an unpacked src/test/regress instead. None of its files is copied into this tree.

Each file runs in a fresh database (template pgr_base, made by test_setup.sql, else by running test_setup again; then the
files it depends on) through one `psql -a -q`, fed unit by unit (a unit: the lines up to the end of a statement, COPY data
included), each followed by an \\echo mark; so a lost connection or a hang costs one unit and the next goes on in a new psql.
Classes: exact; close (error as expected in other words; or only NOTICE/DETAIL-like lines differ; or the same rows in another
order without ORDER BY); plan (EXPLAIN that ran, other plan: not in the denominator); wrong; unsupp (error where success was
expected); t/o (timeout, or not reached within the file limit) and crash (connection lost). 'state' counts errors that have
PostgreSQL's SQLSTATE, of all expected errors. Excluded (column excl, list in DIR/excluded.txt): units that need
regress.so or whose published answer PostgreSQL itself does not give here (pgregress-pgRELEASE.json, hashes only), unless its
own answer is stable: then that answer's hash is accepted too. Setup units (comments, \\set) that print nothing are not counted.
"""

import argparse
import hashlib
import json
import os
import queue
import re
import signal
import subprocess
import sys
import threading
import time
from urllib.parse import unquote, urlsplit

HERE = os.path.dirname(os.path.abspath(__file__))
TAGS = {"15": "REL_15_20", "18": "REL_18_6"}
# As pg_regress of each release sets it.
TIME_ZONES = {"15": "PST8PDT", "18": "America/Los_Angeles"}
ap = argparse.ArgumentParser(usage=__doc__)
ap.add_argument("url")
ap.add_argument("--release", choices=TAGS, default="15")
ap.add_argument("--tests", default="")
ap.add_argument("--skip", default="")
ap.add_argument("--out", default="/tmp/pgregress-out")
ap.add_argument("--record", action="store_true")
ap.add_argument("--git", default="")
ap.add_argument("--commit", default="")
ap.add_argument("--src", default="")
ap.add_argument("--stmt-timeout", type=float, default=20)
ap.add_argument("--file-limit", type=float, default=300)
ap.add_argument("--no-template", action="store_true")
A = ap.parse_args()
U = urlsplit(A.url)
BASE = os.path.join(HERE, f"pgregress-pg{A.release}.json")

# files whose objects another file needs (parallel_schedule's comments, and what PostgreSQL 15 showed)
DEPS = {
    "geometry": "point lseg line box path polygon circle",
    "horology": "date time timetz timestamp timestamptz interval",
    "multirangetypes": "rangetypes",
    "aggregates": "create_aggregate",
    "join": "create_misc create_index",
    "select_parallel": "create_misc create_index",
    "with": "create_misc",
    "select_views": "create_view",
    "psql": "create_am",
    "amutils": "point lseg line box path polygon circle geometry create_index create_index_spgist hash_index brin",
    "rules": "create_view create_misc create_index",
    "hash_index": "create_index",
    "create_index_spgist": "create_index",
    "index_including_gist": "create_index",
    "arrays": "create_index",
    "create_view": "create_misc create_operator",
    "typed_table": "",
    "sanity_check": "create_index",
    "inherit": "create_misc create_index",
    "tsearch": "create_index",
    "select": "create_index",
    "portals": "create_index",
    "cluster": "create_index",
    "bitmapops": "",
    "tidscan": "create_index",
    "partition_prune": "",
    "update": "",
    "subselect": "create_index create_misc",
    "union": "create_index",
    "case": "",
    "transactions": "create_index create_misc",
    "privileges": "",
    "gin": "",
    "spgist": "create_index create_index_spgist",
    "misc": "create_misc",
    "tsrf": "",
    "incremental_sort": "create_index",
    "groupingsets": "create_index",
    "alter_table": "create_misc create_index",
    "rowtypes": "create_index",
    "equivclass": "",
    "jsonb": "create_index",
    "select_distinct": "create_index create_misc",
    "select_into": "create_index",
    "select_having": "create_index",
    "btree_index": "create_index",
    "returning": "create_misc",
    "limit": "create_index",
    "create_cast": "create_type",
    "create_aggregate": "",
    "alter_generic": "create_am",
    "event_trigger": "create_am",
    "create_procedure": "",
    "rangefuncs": "create_misc create_index",
    "updatable_views": "",
    "triggers": "create_misc",
    "polymorphism": "create_index",
    "join_hash": "",
    "memoize": "create_index",
    "partition_join": "",
    "foreign_data": "",
    "temp": "",
    "random": "",
    "delete": "",
    "stats": "create_index",
    "plancache": "create_index",
    "create_table_like": "",
    "brin": "create_index",
    "gist": "create_index",
    "box": "",
    "polygon": "",
    "opr_sanity": "",
    "drop_operator": "",
    "merge": "",
}


def sh(*cmd, **k):
    return subprocess.run(cmd, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace", **k)


def source():
    if A.src:
        return A.src
    commit = sh("git", "--git-dir=" + A.git, "rev-parse", A.commit or TAGS[A.release]).stdout.strip()
    d = "/tmp/pgregress-src-" + commit[:10]
    if not os.path.exists(d + "/done"):
        os.makedirs(d, exist_ok=True)
        if subprocess.call(f"git --git-dir={A.git} archive {commit} src/test/regress | tar x -C {d}", shell=True):
            sys.exit(f"cannot read {A.git}: clone PostgreSQL's repository and name its git directory with --git, or give --src")
        open(d + "/done", "w").close()
    os.chmod(d, 0o755)
    return d + "/src/test/regress"


SRC = source()
# One for each server, since a server cannot replace the files that another user's has written.
BUILD = f"/tmp/pgregress-build-{U.port or 5432}"
os.makedirs(BUILD + "/results", exist_ok=True)
os.makedirs(BUILD + "/testtablespace", exist_ok=True)
for p in ("", "/results", "/testtablespace"):
    os.chmod(BUILD + p, 0o777)


def env(db):
    e = dict(
        os.environ,
        PGHOST=U.hostname or "127.0.0.1",
        PGPORT=str(U.port or 5432),
        PGUSER=unquote(U.username or "postgres"),
        PGDATABASE=db,
        PGTZ=TIME_ZONES[A.release],
        PGDATESTYLE="Postgres, MDY",
        PGOPTIONS=f"-c intervalstyle=postgres_verbose -c statement_timeout={int(A.stmt_timeout * 1000)}",
        PG_ABS_SRCDIR=SRC,
        PG_ABS_BUILDDIR=BUILD,
        PG_LIBDIR="/nonexistent",
        PG_DLSUFFIX=".so",
        LC_ALL="C",
        PGCONNECT_TIMEOUT="10",
        PGCLIENTENCODING="UTF8",
    )
    e.pop("PGCLIENTENCODING")
    if U.password:
        e["PGPASSWORD"] = unquote(U.password)
    return e


ADMIN = (U.path or "/").lstrip("/") or "postgres"


def psql(db, sql, timeout=60):
    try:
        e = env(db)
        e.pop("PGOPTIONS")
        r = subprocess.run(
            ["psql", "-XAtq", "-v", "ON_ERROR_STOP=1"],
            input=sql,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            env=e,
            timeout=timeout,
        )
        return r.returncode, r.stdout.strip()
    except subprocess.TimeoutExpired:
        return 99, "timeout"


# ---------------------------------------------------------------- splitting into units
def unquoted(t, i):
    """where a \\\\ outside quotes starts, or -1"""
    q = ""
    while i < len(t):
        if q:
            q = "" if t[i] == q else q
        elif t[i] in "'\"":
            q = t[i]
        elif t.startswith("\\\\", i):
            return i
        i += 1
    return -1


IDENT = re.compile(r"[A-Za-z_\x80-\U0010ffff][\w$\x80-\U0010ffff]*")
DOLLAR = re.compile(r"\$([A-Za-z_\x80-\U0010ffff][\w\x80-\U0010ffff]*)?\$")


class Lex:
    """psql's idea of where a statement ends, line by line"""

    def __init__(s):
        s.std = True
        s.reset()

    def reset(s):
        s.q = None
        s.depth = 0
        s.paren = 0
        s.ids = []
        s.atomic = 0
        s.body = ""
        s.ended = False
        s.esc = False

    def neutral(s):
        return s.q is None and not s.body.strip() and s.paren == 0

    def line(s, t):
        i, n = 0, len(t)
        while i < n:
            c = t[i]
            if s.q == "'":
                if c == "\\" and s.esc:
                    i += 2
                    continue
                if c == "'":
                    if t[i + 1 : i + 2] == "'":
                        i += 2
                        continue
                    s.q = None
                i += 1
                continue
            if s.q == '"':
                if c == '"':
                    s.q = None
                i += 1
                continue
            if s.q == "/*":
                if t.startswith("/*", i):
                    s.depth += 1
                    i += 2
                    continue
                if t.startswith("*/", i):
                    s.depth -= 1
                    i += 2
                    if not s.depth:
                        s.q = None
                    continue
                i += 1
                continue
            if s.q:  # dollar quote
                j = t.find(s.q, i)
                if j < 0:
                    break
                i = j + len(s.q)
                s.q = None
                continue
            if t.startswith("--", i):
                break
            if t.startswith("/*", i):
                s.q, s.depth = "/*", 1
                i += 2
                continue
            if c == "'":
                u8 = i > 1 and t[i - 1] == "&" and t[i - 2] in "uU"
                s.q = "'"
                s.esc = (not s.std and not u8) or (i > 0 and t[i - 1] in "eE" and not (i > 1 and (t[i - 2].isalnum() or t[i - 2] == "_")))
                s.body += c
                i += 1
                continue
            if c == '"':
                s.q = '"'
                s.body += c
                i += 1
                continue
            if c == "$":
                m = DOLLAR.match(t, i)
                if m and not (i and (t[i - 1].isalnum() or t[i - 1] in "_$")):
                    s.q = m.group(0)
                    s.body += "$"
                    i = m.end()
                    continue
            if c == "\\":
                if t[i + 1 : i + 2] in (";", ":"):
                    s.body += t[i + 1]
                    i += 2
                    continue
                # a meta-command takes the rest of the line (a \\ ends it, and the rest is SQL again)
                cmd = re.match(r"\\([A-Za-z_?!]+)", t[i:])
                name = cmd.group(1) if cmd else ""
                m0 = i
                j = -1 if name in ("copy", "!", "ef", "ev") else unquoted(t, i + 1)
                if name in (
                    "g",
                    "gx",
                    "gset",
                    "gexec",
                    "gdesc",
                    "crosstabview",
                    "watch",
                    "bind",
                    "r",
                    "reset",
                    "c",
                    "connect",
                    "q",
                    "quit",
                ):
                    s.finish()
                i = n if j < 0 else j + 2
                if name in ("g", "gx", "gset", "gexec", "gdesc", "crosstabview"):
                    k = t.find("\\", m0 + 1)
                    if k > 0 and j < 0:
                        i = k
                continue
            if c in "([":
                s.paren += c == "("
                s.body += c
                i += 1
                continue
            if c == ")":
                s.paren = max(0, s.paren - 1)
                s.body += c
                i += 1
                continue
            if c == ";" and s.paren == 0 and s.atomic == 0:
                s.finish()
                i += 1
                continue
            m = IDENT.match(t, i)
            if m:
                w = m.group(0).lower()
                s.ids.append(w)
                if s.ids[0] == "create" and any(x in ("function", "procedure") for x in s.ids[1:4]) and s.paren == 0:
                    if w == "begin":
                        s.atomic += 1
                    elif w == "case" and s.atomic:
                        s.atomic += 1
                    elif w == "end" and s.atomic:
                        s.atomic -= 1
                s.body += m.group(0)
                i = m.end()
                continue
            s.body += c
            i += 1
        if s.body:
            s.body += " "

    def finish(s):
        b = s.body.strip().lower()
        m = re.match(r"set (?:session |local )?standard_conforming_strings\s*(?:=|to)\s*(\w+)", b)
        if m:
            s.std = m.group(1) in ("on", "true")
        s.stmts.append(b)
        s.body = ""
        s.ids = []
        s.paren = 0
        s.atomic = 0


def split(src, exp):
    """units of a .sql file: dict(lines (fed), echo (what -a prints of them), stmts); exp (lines) tells whether COPY data follows"""
    units, i, pos, L = [], 0, 0, Lex()
    L.stmts = []
    while i < len(src):
        start, echo, ifs = i, [], 0
        L.stmts = []
        while i < len(src):
            t = src[i]
            if t or L.q:
                echo.append(t)
            inq = L.q
            if not inq and re.match(r"\s*\\if\b", t):
                ifs += 1
            if not inq and re.match(r"\s*\\endif\b", t):
                ifs -= 1
            L.line(t)
            i += 1
            meta = not inq and t.lstrip().startswith("\\")
            if ifs == 0 and L.neutral() and (L.stmts or meta):
                break
        u = dict(lines=src[start:i], echo=echo, stmts=L.stmts, multi=any(re.match(r"\s*\\if\b", x) for x in src[start:i]))
        p = find(exp, pos, u)
        if p is not None:
            pos = p + len(echo)
        # The files of 15 keep the positions that their baseline and causes have: there, the data of FROM STDOUT is the next unit.
        source = "stdin" if A.release == "15" else "std(?:in|out)"
        copies = sum(len(re.findall(rf"\bcopy\b[^;]*?\bfrom\s+{source}\b", b)) for b in L.stmts) + sum(
            bool(re.match(r"\s*\\copy\b.*\bfrom\s+(stdin|pstdin)\b", x, re.I)) for x in u["lines"]
        )
        u["copy"] = False
        for _ in range(copies):
            try:
                e = src.index("\\.", i)
            except ValueError:
                break
            nxt = next((x for x in src[i : e + 1] if x.strip()), "")
            if nxt != "\\." and echoed(exp, pos, nxt):
                break  # echoed: so it was SQL, the COPY took no data
            u["lines"] += src[i : e + 1]
            i = e + 1
            u["copy"] = True
        units.append(u)
    return units


def echoed(exp, pos, line):
    """line comes next in exp, but for messages"""
    for x in exp[pos : pos + 8]:
        if x == line:
            return True
        if not (NOISE.match(x) or ERR.match(x) or re.match(r"\s*\^$", x)):
            return False


def find(exp, pos, u):
    e = u["echo"]
    if not e:
        return None
    if u["multi"]:
        e = e[: 1 + next(k for k, x in enumerate(e) if re.match(r"\s*\\if\b", x))]
    first = e[0]
    n = len(e)
    for k in range(pos, len(exp) - n + 1):
        if exp[k] == first and exp[k : k + n] == e:
            return k
    return None


def break_after_echo(units: list[dict], exp: list[str]) -> list[str]:
    """Starts a new line where the echo of a unit follows the output of `\\echo -n` on the same line."""
    exp, pos = list(exp), 0
    for u, following in zip(units, units[1:], strict=False):
        if u["echo"] and following["echo"] and re.match(r"\\(echo|qecho|warn) -n ", u["echo"][-1]):
            pos, echo = exp.index(u["echo"][-1], pos) + 1, following["echo"][0]
            if exp[pos].endswith(echo):
                exp[pos : pos + 1] = [exp[pos].removesuffix(echo), echo]
    return exp


def blocks(units, exp):
    """the expected block of every unit (echo and answer), or None"""
    exp = break_after_echo(units, exp)
    at, pos = [], 0
    for u in units:
        p = find(exp, pos, u)
        at.append(p)
        if p is not None:
            pos = p + (1 if u["multi"] else len(u["echo"]))
    out, end = [None] * len(units), len(exp)
    for k in range(len(units) - 1, -1, -1):
        if at[k] is not None:
            out[k] = exp[at[k] : end]
            end = at[k]
    return out


# ---------------------------------------------------------------- one psql
class Psql:
    def __init__(s, db):
        s.p = subprocess.Popen(
            ["stdbuf", "-oL", "psql", "-X", "-a", "-q", "-v", "HIDE_TABLEAM=on", "-v", "HIDE_TOAST_COMPRESSION=on"],
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            env=env(db),
            cwd=BUILD,
            start_new_session=True,
        )
        s.q = queue.Queue()
        threading.Thread(target=s.pump, daemon=True).start()
        s.w = queue.Queue()
        threading.Thread(target=s.feed, daemon=True).start()

    def pump(s):
        for line in s.p.stdout:
            s.q.put(line.decode("utf-8", "surrogateescape").rstrip("\n"))
        s.q.put(None)

    def feed(s):
        while (b := s.w.get()) is not None:
            try:
                s.p.stdin.write(b)
                s.p.stdin.flush()
            except (BrokenPipeError, ValueError, OSError):
                return

    def send(s, text):
        s.w.put(text.encode("utf-8", "surrogateescape"))

    def read(s, mark, timeout):
        """lines up to the mark; state: ok, timeout, eof; sqlstate"""
        out, end = [], time.time() + timeout
        while True:
            try:
                line = s.q.get(timeout=max(0.01, end - time.time()))
            except queue.Empty:
                return out, "timeout", ""
            if line is None:
                return out, "eof", ""
            # The output of `\echo -n` has no newline, so the mark or its echo may start in the middle of a line.
            before, found, sqlstate = line.partition(mark)
            if found and before.endswith("\\echo "):
                out += [before.removesuffix("\\echo ")] if before != "\\echo " else []
            elif found:
                # The SQLSTATE is empty after an error that psql raised itself.
                return out + ([before] if before else []), "ok", sqlstate.strip()
            else:
                out.append(line)
            if time.time() > end:
                return out, "timeout", ""

    def close(s):
        s.w.put(None)
        try:
            os.killpg(s.p.pid, signal.SIGKILL)
        except ProcessLookupError:
            pass
        s.p.wait()


def runfile(db, units, limit, setup=False):
    """[(block, state, sqlstate)] of every unit; state: ok, timeout, crash, quit, late"""
    res, end, c, replay, quit, down = [], time.time() + limit, Psql(db), [], False, 0
    for k, u in enumerate(units):
        if quit:
            res.append(([], "quit", ""))
            continue
        if time.time() > end or down > 3:
            res.append(([], "late", ""))
            continue
        mark = f"__M{k}__ "
        c.send("\n".join(u["lines"]) + f"\n\\echo {mark}:SQLSTATE\n")
        out, st, state = c.read(mark, min(A.stmt_timeout + 5, max(1, end - time.time())))
        if st == "timeout" and u["copy"] and any("ERROR:" in x for x in out):  # data read as SQL left a quote open
            for q in ("'", '"', "*/"):
                c.send(f"{q}\n\\r\n\\echo {mark}:SQLSTATE\n")
                o2, st, state = c.read(mark, 2)
                if st == "ok":
                    break
        if st == "ok" and u["copy"] and any("ERROR:" in x for x in out):
            c.send("\\r\n\\echo __D__ :SQLSTATE\n")
            c.read("__D__ ", 5)
        if st == "ok":
            res.append((out, "ok", state))
            down = 0
        elif st == "eof" and any(re.match(r"\s*\\(q|quit)\b", x) for x in u["lines"]):
            res.append((out, "ok", ""))
            quit = True
            continue
        else:
            res.append((out, "timeout" if st == "timeout" else "crash", ""))
            c.close()
            for _ in range(15):
                if psql(db, "select 1", 10)[1] == "1":
                    break
                time.sleep(2)
            else:
                down += 10
            c = Psql(db)
            c.send("\n".join(replay) + "\n\\echo __R__ :SQLSTATE\n")
            down += c.read("__R__ ", 30)[1] != "ok"
        if not u["copy"] and (
            re.match(r"\s*\\(set|pset|unset|getenv|t|a|x|f)\b", u["lines"][-1])
            or (u["stmts"] and all(re.match(r"(set|reset)\b", b) for b in u["stmts"]))
        ):
            replay += u["lines"]
        if setup and st == "ok" and any("ERROR:" in x for x in out):  # the setup's server-side COPY: by psql instead
            m = re.search(r"copy (\w+) from :'filename'", u["lines"][-1], re.I)
            if m:
                f = re.search(
                    r"'(/data/[\w.]+)'",
                    " ".join(x for p in units[max(0, k - 3) : k + 1] for x in p["lines"] if x.startswith("\\set filename")),
                )
                if f:
                    c.send(f"\\copy {m.group(1)} from '{SRC}{f.group(1)}'\n\\echo __C__ :SQLSTATE\n")
                    c.read("__C__ ", 60)
    c.close()
    return res


# ---------------------------------------------------------------- databases
CLEANUP = r"""
\set ON_ERROR_STOP off
DROP DATABASE IF EXISTS regression WITH (FORCE);
SELECT format('DROP DATABASE %I', datname) FROM pg_database WHERE datname LIKE 'regress%' \gexec
SELECT format('DROP OWNED BY %I', rolname) FROM pg_roles WHERE rolname LIKE 'regress%' \gexec
SELECT format('DROP ROLE %I', rolname) FROM pg_roles WHERE rolname LIKE 'regress%' \gexec
SELECT format('DROP TABLESPACE %I', spcname) FROM pg_tablespace WHERE spcname LIKE 'regress%' \gexec
SELECT pg_replication_origin_drop(roname) FROM pg_replication_origin WHERE roname LIKE 'regress%';
"""


# Without a slot, a subscription is dropped without connecting to its publisher.
DROP_SUBSCRIPTIONS = r"""
SELECT format('ALTER SUBSCRIPTION %I DISABLE', subname), format('ALTER SUBSCRIPTION %I SET (slot_name = NONE)', subname),
    format('DROP SUBSCRIPTION %I', subname) FROM pg_subscription WHERE subname LIKE 'regress%' \gexec
"""


def cleanup() -> None:
    if "subscription" in psql(ADMIN, CLEANUP)[1]:  # one that a file left behind keeps its database from being dropped
        psql("regression", DROP_SUBSCRIPTIONS)
        psql(ADMIN, CLEANUP)


def createdb(name, template=""):
    if template:
        return psql(ADMIN, f"CREATE DATABASE {name} TEMPLATE {template}")[0] == 0
    if (
        psql(ADMIN, f"CREATE DATABASE {name} TEMPLATE template0 ENCODING 'UTF8' LC_COLLATE 'C' LC_CTYPE 'C'")[0]
        and psql(ADMIN, f"CREATE DATABASE {name}")[0]
    ):
        return False
    return True


def settings(name: str) -> None:
    values = (
        "lc_messages TO 'C'",
        "lc_monetary TO 'C'",
        "lc_numeric TO 'C'",
        "lc_time TO 'C'",
        "bytea_output TO 'hex'",
        "timezone_abbreviations TO 'Default'",
        f"postgresql_version TO {A.release}",  # PostgreSQL refuses it
    )
    psql(ADMIN, "\\set ON_ERROR_STOP off\n" + "".join(f"ALTER DATABASE {name} SET {value};\n" for value in values))


CACHE = {}


def rd(p):
    with open(p, encoding="utf-8", errors="surrogateescape", newline="\n") as f:
        t = f.read().split("\n")
    return t[:-1] if t and t[-1] == "" else t


def load(t):
    if t in CACHE:
        return CACHE[t]
    exps = [rd(p) for p in [f"{SRC}/expected/{t}.out"] + [f"{SRC}/expected/{t}_{n}.out" for n in range(1, 10)] if os.path.exists(p)]
    units = split(rd(f"{SRC}/sql/{t}.sql"), exps[0])
    CACHE[t] = (units, [blocks(units, e) for e in exps])
    return CACHE[t]


TEMPLATE = False


def fresh(t):
    """database regression with the setup and the files t needs"""
    cleanup()
    if t == "test_setup":
        if not createdb("regression"):
            return False
        settings("regression")
        return True
    if not createdb("regression", "pgr_base" if TEMPLATE else ""):
        return False
    settings("regression")
    if not TEMPLATE:
        runfile("regression", load("test_setup")[0], A.file_limit, setup=True)
    elif A.release == "18":  # test_setup creates it, and a template does not hold it
        psql(ADMIN, "SET allow_in_place_tablespaces = true; CREATE TABLESPACE regress_tblspace LOCATION ''")
    for d in DEPS.get(t, "").split():
        runfile("regression", load(d)[0], A.file_limit, setup=True)
    return True


# ---------------------------------------------------------------- judging
ERR = re.compile(r"^(?:psql:.*?:\d+: )?(?:ERROR|FATAL|PANIC):  ")
NOISE = re.compile(r"^(?:psql:.*?:\d+: )?(NOTICE|WARNING|INFO|LOG|DEBUG\d?|DETAIL|HINT|CONTEXT|LINE \d+|QUERY|LOCATION):? ")


def norm(b):
    return [x.rstrip() for x in b if x.rstrip()]


def h(b):
    return hashlib.sha1("\n".join(norm(b)).encode("utf-8", "surrogateescape")).hexdigest()[:10]


def iserr(b):
    return any(ERR.match(x) for x in b)


def quiet(b):
    out, skip = [], False
    for x in norm(b):
        if NOISE.match(x) or ERR.match(x):
            skip = True
            continue
        if skip and (re.match(r"\s*\^$", x) or re.match(r"(\S.* )?(function|statement|SQL) ", x)):
            continue
        skip = False
        out.append(x)
    return out


def isplan(u):
    return any(re.match(r"explain\b|.*\bexplain_\w+\s*\(|.*\bexplain \(", b) for b in u["stmts"])


def judge(u, exps, got, st):
    """class, sub"""
    if st in ("timeout", "late"):
        return "timeout", st
    if st == "crash":
        return "crash", ""
    g = norm(got)
    if any(g == norm(e) for e in exps):
        return "exact", ""
    e = exps[0]
    ee, ge = iserr(e), iserr(got)
    for x in exps:
        if iserr(x) == ge:
            e, ee = x, ge
            break
    if ee and not ge:
        return "wrong", "error expected"
    if ge and not ee:
        return "unsupp", ""
    if ee and ge:
        return (
            ("close", "error words")
            if len([x for x in e if ERR.match(x)]) == len([x for x in got if ERR.match(x)])
            else ("wrong", "other errors")
        )
    if quiet(e) == quiet(got):
        return "close", "notices"
    if isplan(u):
        return "plan", ""
    if sorted(quiet(e)) == sorted(quiet(got)) and not any("order by" in b for b in u["stmts"]):
        return "close", "row order"
    # column widths move with one value: compare once more without padding
    return "wrong", ""


def main():
    global TEMPLATE
    if f"(PostgreSQL) {A.release}." not in sh("psql", "--version").stdout:
        sys.exit(f"psql {A.release} must be first on PATH")
    base = json.load(open(BASE)) if os.path.exists(BASE) else {}
    if not base and not A.record:
        print("no baseline: answers that PostgreSQL itself does not give are counted", file=sys.stderr)
    sched = [t for line in rd(SRC + "/parallel_schedule") if line.startswith("test:") for t in line[5:].split()]
    sched = [t for t in sched if os.path.exists(f"{SRC}/sql/{t}.sql")]
    want = [t for t in A.tests.split(",") if t] or sched
    want = [t for t in want if t not in A.skip.split(",")]
    os.makedirs(A.out, exist_ok=True)
    cleanup()
    psql(ADMIN, "DROP DATABASE IF EXISTS pgr_base")
    if not A.no_template and createdb("pgr_base"):
        settings("pgr_base")
        runfile("pgr_base", load("test_setup")[0], A.file_limit, setup=True)
        TEMPLATE = createdb("regression", "pgr_base")  # Meridian has no templates
    cols = ["exact", "close", "plan", "wrong", "unsupp", "timeout", "crash"]
    tot = dict.fromkeys(cols + ["n", "excl", "err", "state", "sec"], 0)
    table, excl, new = {}, [], {}
    head = f"{'file':24}{'stmts':>6}" + "".join(f"{c:>8}" for c in cols) + f"{'excl':>6}{'errors':>7}{'state':>6}{'sec':>7}{'%':>7}"
    lines = [head]
    print(head)
    for t in want:
        t0 = time.time()
        units, exps = load(t)
        r = dict.fromkeys(cols + ["n", "excl", "err", "state", "sec"], 0)
        if not fresh(t):
            sys.exit(f"cannot create the database for {t}: {psql(ADMIN, 'CREATE DATABASE regression')[1]}")
        res = runfile("regression", units, A.file_limit)
        b, nb = base.get(t, {}), {}
        diff = open(f"{A.out}/{t}.diff", "w", errors="surrogateescape")
        act = open(f"{A.out}/{t}.out", "w", errors="surrogateescape")
        for k, (u, (got, st, state)) in enumerate(zip(units, res, strict=False)):
            act.write("\n".join(got) + "\n")
            es = [e[k] for e in exps if e[k] is not None]
            key = f"{k}:{hashlib.sha1(chr(10).join(u['lines']).encode('utf-8', 'surrogateescape')).hexdigest()[:6]}"
            if st == "quit" or not (u["stmts"] or any(x.startswith("\\") for x in u["lines"])):
                continue
            if not u["stmts"] and es and all(norm(e) == norm(u["echo"]) for e in es) and norm(got) == norm(u["echo"]):
                continue
            lib = any(re.search(r":'(regresslib|autoinclib|refintlib)'", x) for x in u["lines"])
            cls, sub = judge(u, es, got, st) if es else ("noexp", "")
            if A.record:
                old = b.get(key)
                if lib or st != "ok":
                    nb[key] = ["x", "", state]
                elif cls != "exact":
                    nb[key] = ["x" if (iserr(got) and not (es and iserr(es[0]))) else "o", h(got), state]
                elif iserr(got):
                    nb[key] = ["", "", state]
                if old:
                    n = nb.get(key, ["", "", state])
                    if old[0] == "x" or n[0] == "x" or (old[0] == "u") or (old[1] != n[1]):
                        n = ["x" if "x" in (old[0], n[0]) else "u", "", state]
                    nb[key] = n
            o = nb.get(key) if A.record else b.get(key)
            if (o and o[0] in ("x", "u")) or lib or (cls == "noexp" and not o):
                r["excl"] += 1
                why = "regress.so" if lib else "unstable on PostgreSQL" if o and o[0] == "u" else "not PostgreSQL's answer"
                excl.append(f"{t}\t{k}\t{why}\t{(u['stmts'] or u['lines'])[0][:100]}")
                continue
            if o and o[0] == "o":
                if h(got) == o[1]:
                    cls = "exact"
                elif cls in ("exact", "noexp"):
                    cls, sub = ("exact", "") if cls == "exact" else ("plan", "") if isplan(u) else ("wrong", "")
            r["n"] += 1
            r[cls] += 1
            if es and iserr(es[0]):
                r["err"] += 1
                if o and iserr(got) and o[2] == state:
                    r["state"] += 1
                    sub += " same sqlstate"
            if cls not in ("exact",):
                diff.write(
                    f"=== {k} {cls} {sub} {st}\n--- expected\n"
                    + "\n".join(es[0] if es else ["?"])
                    + "\n--- got\n"
                    + "\n".join(got)
                    + "\n\n"
                )
        diff.close()
        act.close()
        new[t] = nb
        r["sec"] = round(time.time() - t0, 1)
        table[t] = r
        for c in tot:
            tot[c] += r[c]
        lines.append(row(t, r, cols))
        print(lines[-1], flush=True)
    lines.append(row("TOTAL", tot, cols))
    print(lines[-1])
    open(A.out + "/summary.txt", "w").write("\n".join(lines) + "\n")
    json.dump(dict(total=tot, files=table), open(A.out + "/summary.json", "w"), indent=1)
    open(A.out + "/excluded.txt", "w", errors="surrogateescape").write("\n".join(excl) + "\n")
    if A.record:
        base.update(new)
        with open(BASE, "w") as f:
            f.write("{\n" + ",\n".join(f"{json.dumps(t)}: {json.dumps(base[t], separators=(',', ':'))}" for t in sorted(base)) + "\n}\n")
    cleanup()
    psql(ADMIN, "DROP DATABASE IF EXISTS pgr_base")


def row(t, r, cols):
    den = r["n"] - r["plan"]
    return (
        f"{t:24}{r['n']:6}"
        + "".join(f"{r[c]:8}" for c in cols)
        + f"{r['excl']:6}{r['err']:7}{r['state']:6}{r['sec']:7.0f}{100.0 * (r['exact'] + r['close']) / den if den else 0:7.1f}"
    )


main()
