# shellcheck shell=bash
# Steps of a client program: `step NAME COMMAND…` prints `pass NAME` or `fail NAME: reason` (the last lines that the command wrote), and the program
# goes on with the next. Source it.
failed=0
step() {
  local step_name=$1 said; shift
  if said=$("$@" 2>&1); then echo "pass $step_name"; else
    failed=1
    echo "fail $step_name: $(printf '%s' "$said" | tail -n 6 | tr -s '[:space:]' ' ' | cut -c1-400)"
  fi
}

# A program ends with this, and so fails if a step has.
finish() { return "$failed"; }
