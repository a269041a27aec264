# shellcheck shell=bash disable=SC2154 # steps.sh sets $work
# Decides which of the checks that have passed are remembered. .ci/plan keeps the records, and marks
# those checks in later plans. Sourced by .ci/run.

memory=${XDG_CACHE_HOME:-$HOME/.cache}/millrace/checks

planner() { "$work/planner" -memory "$memory" -start "$work/start" "$@"; }

# gaps LOG prints the parts that a check has left out, and the tests that it has skipped unexpectedly.
gaps() {
    awk 'NR == FNR { if (/^[^#]/) expected[$0]; next }
        /^(skipped |left out: )/ { for (pattern in expected) if ($0 ~ pattern) next; print }' .ci/lib/expected-skips "$1"
}

# remember NAME LOG records that a check has passed. The plan has no keys if it lists all checks.
remember() {
    local why
    if [ ! -e "$work/start" ]; then
        return
    elif [ "$(gaps "$2" || echo unreadable)" ]; then
        echo "$1 is not remembered: a part of it did not run"
    elif ! why=$(planner -passed "$1" 2>&1); then
        echo "$1 is not remembered: ${why#plan: }"
    fi
}
