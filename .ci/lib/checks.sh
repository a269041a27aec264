# shellcheck shell=bash disable=SC2154 # steps.sh sets $work, and .ci/run $everything and $content
# The commands of the checks that .ci/plan chooses from. Sourced by .ci/run, which selects the full
# form of the tests for all of them.
#
# A check is remembered by the packages that .ci/plan/checks.go lists for it. If a command here tests
# another package, add it there.

# go_test FOLDER ARGUMENT... tests one package, which may be in a nested module.
go_test() { summarized -C "$1" -timeout 20m . "${@:2}"; }

# full FOLDER PATTERN runs the tests of which go test ./... has run only a sample.
full() { go_test "$1" -run "$2"; }

# long FOLDER runs the long form of a package's tests.
long() { MILLRACE_LONG=1 go_test "$1" -timeout 1h; }

many_histories() { go_test engine/tests/histories -timeout 1h -run '^TestHistories$' -histories.seeds 500; }

many_sites() { go_test engine/tests/sites -timeout 1h -sites.dense; }

# one_loopback tests the two packages from which the others get their addresses, as on macOS.
one_loopback() {
    if .ci/one-loopback true; then
        summarized -exec "$PWD/.ci/one-loopback" ./internal/loopback ./netio
    else
        left_out "one loopback address (no network namespace)"
    fi
}

# race FOLDER [FLAG...]
race() {
    local compiler
    compiler=$(go env CC)
    if ensure "${compiler%% *}" build-essential && [ "$(go env CGO_ENABLED)" = 1 ]; then
        go_test "$1" -race -short "${@:2}"
    else
        left_out "race $1 (no cgo or C compiler)"
    fi
}

# fuzz FOLDER TARGET...
fuzz() {
    local target
    for target in "${@:2}"; do
        go_test "$1" -run '^$' -fuzz "^$target\$" -fuzztime 2000x -fuzzminimizetime 100x
    done
}

# root_tests FOLDER PATTERN [FLAG...] runs tests that mount file systems, cut their power, or make networks.
root_tests() {
    ensure ip iproute2 || true # tests that lack a program are listed as skipped
    ensure mkfs.xfs xfsprogs || true
    if [ "$1" = cluster_benchmark ]; then
        ensure_sshd || true
        ensure /usr/sbin/nft nftables || true
    fi
    summarized -C "$1" -tags root -timeout 30m -run "$2" . "${@:3}"
}

libraries_on_hosts() {
    if have cargo; then
        root_tests cluster_benchmark HostsRunAllLibraries -hosts.libraries
    else
        left_out "all libraries on hosts (no cargo)"
    fi
}

# older_kernel runs the power cuts and the failed syncs on Linux 6.12, the kernel of Debian 13. Its ext4
# loses pages that are written again after a failed sync, which newer kernels keep.
older_kernel() {
    local what="power cuts and failed syncs on Linux 6.12" need
    if [ "$(uname -sm)" != "Linux x86_64" ]; then
        left_out "$what (not Linux on x86-64)"
        return
    fi
    for need in qemu-system-x86_64:qemu-system-x86 busybox:busybox mkfs.ext4:e2fsprogs mkfs.xfs:xfsprogs losetup:mount; do
        if ! ensure "${need%:*}" "${need#*:}"; then
            left_out "$what (no ${need%:*})"
            return
        fi
    done
    if ! unpack_kernel 6.12 "$scratch/kernel"; then
        left_out "$what (no package of that kernel)"
        return
    fi
    summarized -tags root -p 1 -timeout 15m -exec "$PWD/.ci/on-kernel $scratch/kernel" \
        -run 'PowerCutOfABusyLog|PowerCutAfterAnOverwrite|FailedSyncOnAThinVolume' ./wal ./wal/snapshot
}

wine=/usr/lib/wine/wine64

# wine_ready WHAT prepares Wine for a check, or records that the check is left out and fails.
wine_ready() {
    export WINEPREFIX=$scratch/wine
    if [ "$(uname -sm)" != "Linux x86_64" ]; then
        left_out "$1 (not Linux on x86-64)"
    elif ! ensure "$wine" wine64 || ! ensure x86_64-w64-mingw32-ld binutils-mingw-w64-x86-64; then
        left_out "$1 (no wine64 or binutils-mingw-w64-x86-64)"
    elif ! .ci/in-wine true; then
        left_out "$1 (Wine does not start)"
    else
        return 0
    fi
    return 1
}

# wine_tests runs the tests of the log, the snapshots and the network for Windows. Then it moves data
# directories between both systems, which a test for Linux does.
wine_tests() {
    wine_ready "tests under Wine" || return 0
    # Damage to real files is slow under Wine. The same tests on simulated disks run.
    launcher=.ci/in-wine summarized -short -timeout 15m -skip 'Damage/^(tidwall-auto|direct-buffered)$' \
        ./wal/... ./netio ./internal/errno ./engine/tests/portable ./cluster_benchmark/cleanup
    ensure strace strace || left_out "the flushes of directories under Wine (no strace)"
    launcher=in_wine_for_linux summarized -timeout 5m -run Wine ./engine/tests/portable
}

in_wine_for_linux() { .ci/in-wine env GOOS=linux MILLRACE_WINE="$wine" "$@"; }

wine_programs() {
    wine_ready "programs under Wine" || return 0
    if ensure pkill procps; then
        .ci/in-wine .ci/windows-programs
    else
        left_out "programs under Wine (no procps)"
    fi
}

# as_386 and as_arm64 run short tests of the packages that lay out bytes.
as_386() {
    if [ "$(uname -sm)" = "Linux x86_64" ]; then
        GOARCH=386 summarized -short -timeout 15m ./codec ./internal/sealing ./wal ./wal/snapshot
    else
        left_out "tests as 386 (not Linux on x86-64)"
    fi
}

as_arm64() {
    if [ "$(uname -s)" != Linux ] || ! ensure qemu-aarch64 qemu-user; then
        left_out "tests as arm64 (no qemu-user)"
        return
    fi
    GOARCH=arm64 summarized -exec qemu-aarch64 -short -timeout 5m ./codec ./internal/sealing ./wal/snapshot
    # The log's other tests take minutes under emulation, or start a process, which can hang there.
    GOARCH=arm64 summarized -exec qemu-aarch64 -short -timeout 5m -run '^Test(Contract|Record|Mark)' ./wal
}

# module FILE lints and tests a nested module. A second module file in a folder, NAME.mod, is for the
# same code with other versions and the build tag NAME.
module() {
    local name folder overlay staticcheck
    staticcheck=$(tool staticcheck)
    name=$(basename "$1" .mod)
    folder=$PWD/$(dirname "$1")
    if [ "$name" != go ]; then # an overlay, since staticcheck takes no -modfile
        overlay=$(mktemp "$work/overlay.XXXXXX")
        printf '{"Replace": {"%s": "%s", "%s": "%s"}}' \
            "$folder/go.mod" "$folder/$name.mod" "$folder/go.sum" "$folder/$name.sum" >"$overlay"
        GOFLAGS="$GOFLAGS -overlay=$overlay -tags=${name//-/_}"
    fi
    if [ "$1" = examples/redis/go.mod ]; then
        ensure redis-cli redis-tools || left_out "comparison with Redis (no redis-tools)"
    fi
    go vet -C "$folder" ./...
    (cd "$folder" && "$staticcheck" ./...)
    summarized -C "$folder" -short -timeout 10m ./...
}

# against_releases FOLDER [FLAG...] runs tests that compare the present code with released versions.
against_releases() {
    if git cat-file -e "$(grep -v '^#' .ci/released | tail -n 1)^{commit}" 2>/dev/null; then
        go_test "$@"
    else
        left_out "$1 against releases (no history; git fetch --unshallow)"
    fi
}

upgrades() { against_releases cluster_benchmark/upgrade -upgrade.from released; }

scenes() { against_releases internal/scenes -scenes.base released; }

compared_sites() { against_releases engine/tests/sites -timeout 1h -run '^TestAgainstReleases$' -sites.base released; }

# certified_hash tests snapshots in a build whose SHA-256 has fewer methods.
certified_hash() { GOFIPS140=v1.0.0 go_test wal/snapshot; }

invariants() {
    go_test engine/internal/simulation -tags invariants -run '^TestSeeds$'
    go_test engine/internal/replica -tags invariants
}

# planted checks that the simulator finds its planted bugs.
planted() {
    if [ "$everything" ]; then
        go_test engine/internal/simulation -timeout 3h -run Planted -planted all -plantedseeds 4000 -plantedsaved "$PWD/.ci/evidence/planted.txt"
    else
        go_test engine/internal/simulation -run Planted -planted few
    fi
}

# planted_compile checks that all planted bugs still compile.
planted_compile() {
    go_test engine/internal/simulation/internal/planted -run '^TestPlantedCompile$' -compile all
}

# chaos GROUPS leases|default injects faults. The seed comes from the files, so that a second run
# chooses the same faults. An even seed turns on lease reads, and an odd one tests fast failover.
chaos() {
    local seed=$((content * 2))
    [ "$2" = leases ] || seed=$((seed + 1))
    ./bench.sh chaos --groups "$1" --seed "$seed" --duration 1m --out "$scratch/chaos"
}

workflows() {
    local actionlint
    actionlint=$(tool actionlint)
    "$actionlint" .github/workflows/*
}

suite_builds() { go_test cluster_benchmark -run 'Binary|Versus|BrokenBuild' -builds; }

browser() {
    if ! ensure chromium chromium || ! ensure pdftotext poppler-utils; then
        left_out "browser tests (no chromium or poppler-utils)"
    fi
    summarized -tags browser -run Browser ./cluster_benchmark/report
}

rust() {
    if have cargo; then
        bash .ci/rust
    else
        left_out "Rust (no cargo)"
    fi
}
