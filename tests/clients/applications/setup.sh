# shellcheck shell=bash
# Every application's script sources this file first, inside the namespaces that `run` makes. It starts the database server, creates the
# role `app` (no superuser) and its database `app`, and points the PG* variables at them. The first command that fails ends the script.
# From `run`: APP (the installed application), SOURCE (the script's directory), WORK (a scratch directory), and its options as SERVER,
# NODES, ISOLATION, KEEP and BASE_PORT.
set -euo pipefail
shopt -s inherit_errexit
if [ -z "${WORK:-}" ] || [ "$(ip -oneline link show up | wc -l)" != 0 ]; then
  echo "start this script with tests/clients/applications/run" >&2
  exit 2
fi

# Names the part of the script that follows, for the report of a failure.
step() { printf '\nstep: %s\n' "$*"; }

# same FOUND WANTED
same() {
  [ "$1" = "$2" ] || { echo "found '$1', wanted '$2'" >&2; return 1; }
}

# contains TEXT PATTERN: a line of the text matches the extended regular expression.
contains() {
  grep -Eq -- "$2" <<<"$1" || { printf '%s\nwanted a line that matches: %s\n' "$1" "$2" >&2; return 1; }
}

sql() { psql -XAtq -v ON_ERROR_STOP=1 -c "$1"; }

load_shop() { psql -Xq -v ON_ERROR_STOP=1 -f "$SOURCE/../shop.sql"; }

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
  rm -rf "$WORK"/{database,node2,node3}
  server_errors >"$WORK/errors.log"
}

# Prints each error in the server's log, and its statement.
server_errors() {
  if [ "$SERVER" = postgres ]; then
    sed -En 's/^[0-9].*\] ((ERROR|FATAL|STATEMENT): )/\1/p' "$WORK/database.log"
  else
    jq -Rr 'fromjson? | select(.severity == "ERROR" or .severity == "FATAL")
      | "\(.severity): \(.sqlstate) \(.text)\nSTATEMENT: \(.statement // "" | gsub("\\s+"; " "))"' "$WORK/database.log"
  fi
}

# Runs a Python or JavaScript workload of the application's directory. It reports through the steps of the client tests.
workload() {
  case $1 in
    *.py) PYTHONPATH=$SOURCE/../.. PYTHONPYCACHEPREFIX=$APP/pycache python3 "$SOURCE/$1" "${@:2}" ;;
    *.js) node "$SOURCE/$1" "${@:2}" ;;
  esac
}

# overlay DIRECTORY…: adds the application's files to a directory such as /etc, in this mount namespace. Changes go to WORK.
overlay() {
  local directory
  for directory in "$@"; do
    mkdir -p "$WORK/overlay$directory"/{upper,work}
    mount -t overlay overlay "$directory" \
      -o "lowerdir=$APP$directory:$directory,upperdir=$WORK/overlay$directory/upper,workdir=$WORK/overlay$directory/work"
  done
}

# Does what the maintainer scripts of Debian's PHP would: provides `php`, and enables the installed extensions.
enable_php() {
  local file
  mkdir php
  ln -s /usr/bin/php8.2 php/php
  for file in /usr/share/php8.2-*/*/*.ini; do cp "$file" "php/$(sed -n 's/^; priority=//p' "$file")-${file##*/}"; done
  echo "session.save_path = $WORK/php" >php/sessions.ini
  export PATH=$WORK/php:$PATH PHP_INI_SCAN_DIR=$WORK/php
}

start_postgres() {
  local bin=/usr/lib/postgresql/15/bin as_postgres=(setpriv --reuid postgres --regid postgres --clear-groups)
  install -d -o postgres database
  "${as_postgres[@]}" $bin/initdb -D database --no-sync -U root -A trust -E UTF8 --lc-collate C >initdb.log
  serve database "${as_postgres[@]}" $bin/postgres -D database -h 127.0.0.1 -k '' -c fsync=off ${KEEP:+-c log_statement=all}
  await psql -X -U root -d postgres -c 'CREATE DATABASE defaultdb'
}

# start_node NAME ADDRESS: the nodes of a cluster have the same ports, on different loopback addresses.
start_node() {
  local rpc=$((PGPORT + 2))
  serve "$1" "$SERVER" start --insecure --shared-host-clock --memory-mib 1024 --data-dir "$1" \
    --listen "$2:$PGPORT" --http "$2:$((PGPORT + 1))" --rpc-listen "$2:$rpc" --join "127.0.0.1:$rpc,127.0.0.2:$rpc,127.0.0.3:$rpc"
}

start_meridian() {
  if [ "$NODES" = 1 ]; then
    serve database "$SERVER" start-single-node --insecure --data-dir database --listen "127.0.0.1:$PGPORT" --http "127.0.0.1:$((PGPORT + 1))"
  else
    start_node node3 127.0.0.3
    start_node node2 127.0.0.2
    start_node database 127.0.0.1
    await "$SERVER" init --host "127.0.0.2:$((PGPORT + 2))"
    await psql -X -h 127.0.0.3 -U root -d defaultdb -c 'SELECT 1'
  fi
  await psql -X -U root -d defaultdb -c 'SELECT 1'
  psql -Xq -U root -d defaultdb -v ON_ERROR_STOP=1 -c 'ALTER SYSTEM SET log_min_messages = warning' \
    ${KEEP:+-c "ALTER SYSTEM SET log_statement = 'all'"}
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
fi
[ ! -e "$APP/conda" ] || PATH=$APP/conda/bin:$PATH
[ ! -e "$APP/pyvenv.cfg" ] || PATH=$APP/bin:$PATH
if [ -e "$APP/node" ]; then
  PATH=$APP/node_modules/.bin:$APP/node/bin:$PATH
  export NODE_PATH=$APP/node_modules
  ln -s "$APP/node_modules" node_modules
fi
export PGHOST=127.0.0.1 PGPORT=$BASE_PORT PGUSER=app PGDATABASE=app
export DATABASE_URL=postgresql://app@127.0.0.1:$PGPORT/app
export PORT_A=$((BASE_PORT + 5)) PORT_B=$((BASE_PORT + 6)) PORT_C=$((BASE_PORT + 7))

step "start the database server"
if [ "$SERVER" = postgres ]; then start_postgres; else start_meridian; fi
psql -Xq -U root -d defaultdb -v ON_ERROR_STOP=1 -c 'CREATE ROLE app LOGIN CREATEDB' -c 'CREATE DATABASE app OWNER app'
[ -z "$ISOLATION" ] || psql -Xq -U root -d defaultdb -c "ALTER ROLE app SET default_transaction_isolation = '$ISOLATION'"
