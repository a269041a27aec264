# shellcheck shell=bash
# Runs steps, in the foreground and in the background, and writes the closing line. Sourced by .ci/run.

work=$(mktemp -d)
current="start"
counts="no tests run"
complete=""
background="" # the process group of the background steps

# These two record what the closing line has to admit. They use files, since background steps run in
# another process. left_out is for a check that does not run here, postpone for one that has to wait.
left_out() {
    echo "left out: $1"
    echo "$1" >>"$work/left_out"
}

postpone() { echo "$1" >>"$work/postponed"; }

# listed LABEL FILE prints the lines of a file as a part of the closing line, if there are any.
listed() {
    if [ -s "$2" ]; then
        awk -v label="$1" '{ printf "%s%s", NR == 1 ? "; " label ": " : ", ", $0 }' "$2"
    fi
}

finish() {
    local code=$? outcome
    if [ "$background" ]; then
        kill -- "-$background" 2>/dev/null || true
        wait "$background" 2>/dev/null || true
    fi
    outcome="FAILED after ${SECONDS}s in step '$current' (exit code $code)"
    if [ "$complete" ]; then
        outcome="passed after ${SECONDS}s"
    fi
    echo "==> $outcome: $counts$(listed "left out" "$work/left_out")$(listed "left for another turn" "$work/postponed")"
    rm -rf "$work"
}
trap finish EXIT

# step announces a step. If a background step has failed meanwhile, the run ends here.
step() {
    if [ -e "$work/background.failed" ]; then
        join_background
    fi
    current=$1
    echo "==> [${SECONDS}s] $current"
}

# start_background runs a function of steps at the lowest priority.
start_background() {
    set -m # a process group of its own
    (
        trap '[ $? -eq 0 ] || echo "$current" >"$work/background.failed"' EXIT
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
        current=$(cat "$work/background.failed" || echo "a background step")
        exit "$code"
    fi
}

# summarized runs go test -v with its arguments and prints a summary. It leaves the totals in $work/counts.
summarized() {
    local code=0
    go test -vet=off -v "$@" >"$work/test.log" 2>&1 || code=$?
    awk -v counts="$work/counts" -f .ci/lib/summarize.awk "$work/test.log"
    cat "$work/counts"
    echo
    return "$code"
}

# use_plan takes the output of .ci/plan, and postpones the checks that have to wait.
use_plan() {
    echo "$1" >"$work/plan"
    awk -F '\t' '
        !total[$2]++ { names[++n] = $2 }
        $1 == "later" { later[$2]++ }
        END {
            for (i = 1; i <= n; i++) {
                name = names[i]
                if (later[name]) print (total[name] == 1 ? name : later[name] " of " total[name] " " name)
            }
        }' "$work/plan" >>"$work/postponed"
}

# chosen succeeds if the plan includes the check with this name. A name that it lacks ends the run.
chosen() {
    case $(awk -F '\t' -v name="$1" '$2 == name { print $1; exit }' "$work/plan") in
    touched | turn) return 0 ;;
    later) return 1 ;;
    esac
    echo "the plan has no check '$1'; want a name from .ci/plan/checks.go"
    exit 2
}

# chosen_tests prints the folder and the arguments of each Go test that the plan includes.
chosen_tests() { awk -F '\t' '$1 != "later" && $3 != "" { print $3 }' "$work/plan"; }
