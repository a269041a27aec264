#!/usr/bin/env bash
# Builds the benchmark suite and passes every argument on to it.
#
#   ./bench.sh              the same as: ./bench.sh run quick
#   ./bench.sh latency      compares the latency of this engine with that of other Raft libraries, which it builds first
#   ./bench.sh max-rate     finds the highest rate at which each library keeps a latency
#   ./bench.sh versus main  compares this checkout with another commit
#   ./bench.sh chaos        injects faults into a cluster and checks that no acknowledged write is lost
#   ./bench.sh --help       lists all commands
#
# Results go to results/ below the current directory, unless --out says otherwise.
set -eu
trap 'exit 130' INT TERM HUP # during a build; the suite has its own handler

# This file, also where it was called through links.
self=${BASH_SOURCE[0]}
while [ -L "$self" ]; do
	to=$(readlink -- "$self")
	case $to in
	/*) self=$to ;;
	*) self=$(dirname -- "$self")/$to ;;
	esac
done
root=$(cd -- "$(dirname -- "$self")" && pwd)

if ! command -v go >/dev/null 2>&1; then
	echo "bench.sh: no Go toolchain found on PATH; see https://go.dev/dl" >&2
	exit 1
fi

# Where git knows these files, programs say of which commit they are and whether the tree is modified. The toolchain sees that, with the
# version, where .git is a directory; in linked working trees and submodules it is a file, and the linker is told.
stamp=(-buildvcs=false)
if git -C "$root" rev-parse --verify --quiet HEAD:./cluster_benchmark >/dev/null 2>&1; then
	if [ -d "$(git -C "$root" rev-parse --show-toplevel)/.git" ]; then
		stamp=(-buildvcs=true)
	else
		build=github.com/millrace/millrace/cluster_benchmark/result
		modified=unknown
		if changes=$(git -C "$root" status --porcelain); then
			modified=$([ -z "$changes" ] && echo false || echo true)
		fi
		stamp+=(-ldflags "-X $build.commit=$(git -C "$root" rev-parse HEAD) -X $build.modified=$modified")
	fi
fi
[ -x "$root/bin/cluster_benchmark" ] || echo "bench.sh: building the suite. The first time this takes one to five minutes, later a few seconds." >&2
(cd -- "$root" && go build "${stamp[@]}" -o bin/cluster_benchmark ./cluster_benchmark) || exit 1

# build_peer SOURCE PROGRAM builds one program. What it prints, and its exit code, are those of the build. SOURCE is a folder, or
# NAME.mod in one: the same code with another version of the library, and the build tag NAME.
build_peer() {
	if [ -f "$1/go.mod" ]; then
		(cd -- "$1" && go build "${stamp[@]}" -o "$2" .)
	elif [ -f "$1" ]; then
		local tag=${2##*/}
		(cd -- "${1%/*}" && go build "${stamp[@]}" -modfile="$1" -tags="${tag//-/_}" -o "$2" .)
	elif ! command -v cargo >/dev/null 2>&1; then
		echo "cargo, which builds it, is not on PATH"
		return 1
	else
		(cd -- "$1" && cargo build --quiet --release --locked --target-dir "$root/bin/cargo") &&
			cp -- "$root/bin/cargo/release/${2##*/}-peer" "$2"
	fi
}

# Programs around other libraries lie in bin/peers. Beside one that could not be built lies a file that says why. The suite looks
# at the arguments first and names the programs that they take: none for --help, whose text has no line that is a name alone.
if [[ ${1:-} =~ ^(peers|latency|max-rate|node)$ ]]; then
	needed=$("$root/bin/cluster_benchmark" "$1" --programs "${@:2}") || exit
	case " $* " in
	*" --programs "*) # that was the question
		printf '%s\n' "$needed"
		exit
		;;
	esac
	mkdir -p -- "$root/bin/peers"
	for source in "$root"/cluster_benchmark/peers/*/ "$root"/cluster_benchmark/peers/*/*.mod; do
		source=${source%/}
		name=${source##*/}
		name=${name%.mod}
		program=$root/bin/peers/$name
		case $'\n'$needed$'\n' in
		*$'\n'"$name"$'\n'*) ;;
		*) continue ;;
		esac
		[ -x "$program" ] || echo "bench.sh: building $program, which takes minutes the first time" >&2
		if said=$(build_peer "$source" "$program" 2>&1); then
			rm -f -- "$program.why"
		else
			rm -f -- "$program" # an old one would measure what is no longer there
			# The line that says why: tools print their progress before it, and advice or a backtrace after it.
			while IFS= read -r why; do
				[[ ! $why =~ (^|[^a-z])(error|could not|can\'t|cannot|not found|no such|undefined) ]] || break
			done <<<"$said"
			printf '%s\n' "${why:-${said##*$'\n'}}" >"$program.why"
			[ -z "$said" ] || printf '%s\n' "$said" >&2
		fi
	done
fi

if [ $# -eq 0 ]; then
	set -- run quick
fi
exec "$root/bin/cluster_benchmark" "$@"
