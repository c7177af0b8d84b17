# shellcheck shell=bash
# Every application's script sources this file first, inside the namespaces that `run` makes. It starts the database server, creates the
# role `app` (no superuser) and its database `app`, and points the PG* variables at them. The first command that fails ends the script.
# From `run`: APP (the installed application), SOURCE (the script's directory), WORK (a scratch directory), SERVER, KEEP and BASE_PORT.
set -euo pipefail
shopt -s inherit_errexit
if [ -z "${WORK:-}" ] || [ "$(ip -oneline link show up | wc -l)" != 0 ]; then
  echo "start this script with tests/clients/applications/run" >&2
  exit 2
fi

# Names the part of the script that follows, for the report of a failure.
step() { echo "step: $*"; }

# same FOUND WANTED
same() {
  [ "$1" = "$2" ] || { echo "found '$1', wanted '$2'" >&2; return 1; }
}

# contains TEXT PATTERN: a line of the text matches the extended regular expression.
contains() {
  grep -Eq -- "$2" <<<"$1" || { printf '%s\nwanted a line that matches: %s\n' "$1" "$2" >&2; return 1; }
}

sql() { psql -XAtq -v ON_ERROR_STOP=1 -c "$1"; }

# serve NAME COMMAND…: starts a server in a process group of its own, with its output in NAME.log. `served` is then its process id.
serve() {
  setsid "${@:2}" >>"$WORK/$1.log" 2>&1 &
  served=$! served_log=$WORK/$1.log
  groups=("$served" "${groups[@]}")
}

# await COMMAND…: repeats the command until it succeeds, for at most three minutes and while the last server lives.
await() {
  local deadline=$((SECONDS + 180))
  until "$@" >/dev/null 2>&1; do
    if [ $SECONDS -ge $deadline ] || ! kill -0 "$served" 2>/dev/null; then
      tail -n 30 "$served_log"
      echo "gave up waiting for: $*"
      return 1
    fi
    sleep 0.3
  done
}

# stop PID: ends a server that `serve` started, and its children.
stop() {
  local deadline=$((SECONDS + 15)) group remaining=()
  kill "$1" 2>/dev/null || true
  while kill -0 "$1" 2>/dev/null && [ $SECONDS -lt $deadline ]; do sleep 0.1; done
  kill -KILL -- "-$1" 2>/dev/null || true
  for group in "${groups[@]}"; do [ "$group" = "$1" ] || remaining+=("$group"); done
  groups=("${remaining[@]}")
}

stop_all() {
  while [ ${#groups[@]} -gt 0 ]; do stop "${groups[0]}"; done
  rm -rf "$WORK/database"
}

# Runs a Python workload of the application's directory. It reports through the steps of the client tests.
workload() { PYTHONPATH=$SOURCE/../.. python3 -B "$SOURCE/$1" "${@:2}"; }

start_postgres() {
  local bin=/usr/lib/postgresql/15/bin as_postgres=(setpriv --reuid postgres --regid postgres --clear-groups)
  install -d -o postgres database
  "${as_postgres[@]}" $bin/initdb -D database --no-sync -U root -A trust -E UTF8 --lc-collate C >initdb.log
  serve database "${as_postgres[@]}" $bin/postgres -D database -h 127.0.0.1 -k '' -c fsync=off ${KEEP:+-c log_statement=all}
  await psql -X -U root -d postgres -c 'CREATE DATABASE defaultdb'
}

start_meridian() {
  serve database "$SERVER" start-single-node --insecure --data-dir database --listen "127.0.0.1:$PGPORT" --http "127.0.0.1:$((PGPORT + 1))"
  await psql -X -U root -d defaultdb -c 'SELECT 1'
}

groups=()
trap stop_all EXIT
trap 'exit 1' INT TERM
cd "$WORK"
ip link set lo up
# Debian's programs look for their files under /usr. Only this mount namespace sees the overlay, which is read-only.
if [ -d "$APP/usr" ]; then
  mount -t overlay overlay -o "lowerdir=$APP/usr:/usr" /usr
  export LD_LIBRARY_PATH=$APP/lib/$HOSTTYPE-linux-gnu
else
  PATH=$APP/bin:$PATH
fi
export PGHOST=127.0.0.1 PGPORT=$BASE_PORT PGUSER=app PGDATABASE=app
export DATABASE_URL=postgresql://app@127.0.0.1:$PGPORT/app
export PORT_A=$((BASE_PORT + 5)) PORT_B=$((BASE_PORT + 6)) PORT_C=$((BASE_PORT + 7))

step "start the database server"
if [ "$SERVER" = postgres ]; then start_postgres; else start_meridian; fi
psql -Xq -U root -d defaultdb -v ON_ERROR_STOP=1 -c 'CREATE ROLE app LOGIN CREATEDB' -c 'CREATE DATABASE app OWNER app'
