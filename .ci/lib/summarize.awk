# Shortens the output of go test -v. It prints a line per package, the output of failed packages, each
# skipped test with its reason, and last each failed test with its errors, since a long output is often
# cut in the middle. The totals go to the file that the variable "counts" names.
#
# Cases of storagetest that don't apply, such as disk cases for a state in memory, are only counted, so
# that a test that lacks a tool stands out.
function flush_lines() { for (i = 0; i < n; i++) print lines[i]; n = 0 }
function does_not_apply(reason) {
    return reason ~ /^LogConfig\.[A-Za-z]+ is (not )?set$|^(Log|Machine)Place\.[A-Za-z]+ is nil$/ ||
        reason ~ /^[^ ]+ is not (a Snapshotter|OnDisk|an Adopter|a BackgroundSyncer)$/
}
!/^=== (RUN|PAUSE|CONT) |^ *--- PASS: / { lines[n++] = $0 }
/^=== (RUN|CONT|NAME) / { test = $3 }
/^ *--- PASS: / { passed++; delete said[$3] }
/^ *--- FAIL: / { failures[++failed] = $3; test = $3 }
/^ *--- SKIP: / {
    if (does_not_apply(last[$3])) inapplicable++
    else if (last[$3] ~ /^only with MILLRACE_FULL=1/) later++
    else skips[++skipped] = $3 ": " last[$3]
    delete said[$3]
}
/^ +[A-Za-z0-9_]+\.go:[0-9]+: / {
    last[test] = $0; sub(/^ +[^ ]+ /, "", last[test])
    said[test] = substr(said[test] "\n" $0, 1, 2000)
}
/^panic: / { panics = panics "\n" $0 }
/^ok  \t/ || /no test files\]$/ { print; n = 0 }
/^FAIL\t/ { broken++; flush_lines() }
END {
    if (n > 1) flush_lines()
    for (i = 1; i <= skipped; i++) print "skipped " skips[i]
    for (i = 1; i <= failed; i++) print "failed " failures[i] said[failures[i]]
    if (panics) print "panicked:" panics
    printf "%d passed, %d failed, %d skipped", passed, failed, skipped > counts
    if (inapplicable) printf ", %d not applicable", inapplicable > counts
    if (later) printf ", %d left to the full form", later > counts
    if (broken) printf ", %d packages failed", broken > counts
}
