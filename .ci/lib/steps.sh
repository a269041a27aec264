# shellcheck shell=bash
# Runs steps, in the foreground and in the background, and writes their times and the closing line.
# Sourced by .ci/run.

work=$(mktemp -d)
scratch=$work # for the files of a step; each check has its own
current="start"
began=0       # when the current step began
culprit=""    # the background step or the checks that have failed
counts="no tests run"
complete=""
background="" # the process group of the background steps

# left_out records a check that this machine can't run, for the closing line. It uses a file, since
# background steps run in another process.
left_out() {
    echo "left out: $1"
    echo "$1" >>"$work/left_out"
}

# timed SINCE NAME records the time of a step or a check.
timed() { printf '%6ds  %s\n' $((SECONDS - $1)) "$2" >>"$work/times"; }

# listed LABEL FILE prints the lines of a file as a part of the closing line, if there are any.
listed() {
    if [ -s "$2" ]; then
        awk -v label="$1" '{ printf "%s%s", NR == 1 ? "; " label ": " : ", ", $0 }' "$2"
    fi
}

count_remembered() {
    if [ -s "$work/remembered" ]; then
        printf '; checks remembered: %d' "$(grep -c '' "$work/remembered")"
    fi
}

finish() {
    local code=$? outcome
    if [ "$background" ]; then
        kill -- "-$background" 2>/dev/null || true
        wait "$background" 2>/dev/null || true
    fi
    timed "$began" "$current"
    echo "==> steps and checks by time; checks and background steps run side by side"
    sort -n "$work/times"
    outcome="FAILED after ${SECONDS}s in step '${culprit:-$current}' (exit code $code)"
    if [ "$complete" ]; then
        outcome="passed after ${SECONDS}s"
    fi
    echo "==> $outcome: $counts$(count_remembered)$(listed "left out" "$work/left_out")"
    rm -rf "$work"
}
trap finish EXIT

# step announces a step. If a background step has failed meanwhile, the run ends here.
step() {
    if [ -e "$work/background.failed" ]; then
        join_background
    fi
    [ -z "$current" ] || timed "$began" "$current"
    current=$1
    began=$SECONDS
    echo "==> [${SECONDS}s] $current"
}

# start_background runs a function of steps at the lowest priority.
start_background() {
    set -m # a process group of its own
    (
        current="" # the foreground times its own step
        trap '[ $? -eq 0 ] || echo "$current" >"$work/background.failed"; timed "$began" "$current"' EXIT
        renice -n 19 -p "$BASHPID" >/dev/null 2>&1 || true
        "$1"
    ) >"$work/background.log" 2>&1 &
    background=$!
    set +m
}

# join_background waits for those steps, shows their output, and exits if one of them failed.
join_background() {
    local code=0
    wait "$background" || code=$?
    background=""
    cat "$work/background.log"
    if [ "$code" -ne 0 ]; then
        culprit=$(cat "$work/background.failed" || echo "a background step")
        exit "$code"
    fi
}

# summarized runs go test -v with its arguments and prints a summary. It leaves the totals in $scratch/counts.
# If $launcher is set, that program starts go.
#
# The cache of go test is off. It doesn't notice a change to a program that a test builds or calls.
summarized() {
    local code=0
    ${launcher:+"$launcher"} go test "$@" -vet=off -count=1 -v >"$scratch/test.log" 2>&1 || code=$?
    awk -v counts="$scratch/counts" -f .ci/lib/summarize.awk "$scratch/test.log"
    cat "$scratch/counts"
    echo
    return "$code"
}

# run_plan WORKERS runs the checks in $work/plan, so many at a time, and then those that must run alone.
# After a failure no further one starts, unless $everything is set: a run of hours should report all
# that is wrong.
run_plan() {
    local worker workers=()
    awk -F '\t' '$3 == "remembered" { print "==> " $1 ": remembered" }' "$work/plan" | tee "$work/remembered"
    for ((worker = 0; worker < $1; worker++)); do
        take_checks "" &
        workers+=($!)
    done
    wait "${workers[@]}"
    take_checks alone
    if [ -s "$work/failed" ]; then
        culprit=$(paste -sd , "$work/failed")
        exit 1
    fi
}

# take_checks MARK runs each check with that mark that no other worker has taken.
take_checks() {
    local number=0 name command mark
    while IFS=$'\t' read -r name command mark && [[ ${everything:-} || ! -e $work/failed ]]; do
        number=$((number + 1))
        [ "$mark" = "$1" ] || continue
        mkdir "$work/check.$number" 2>/dev/null || continue
        run_check "$name" "$command" "$work/check.$number"
    done <"$work/plan"
}

# run_check NAME COMMAND FOLDER prints the output of a check in one piece, and only a line if it has passed.
run_check() {
    local since=$SECONDS words
    read -r -a words <<<"$2"
    # A job of its own keeps set -e in force, which bash ignores inside a condition.
    (scratch=$3 && "${words[@]}") </dev/null >"$3/log" 2>&1 &
    if wait $!; then
        echo "==> [${SECONDS}s] $1: passed in $((SECONDS - since))s"
        timed "$since" "check: $1"
        gaps "$3/log"
        remember "$1" "$3/log"
    else
        timed "$since" "check: $1 (failed)"
        echo "$1" >>"$work/failed"
        printf '==> [%ss] %s: FAILED\n%s\n' "$SECONDS" "$1" "$(cat "$3/log")"
    fi
}
