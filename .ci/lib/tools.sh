# shellcheck shell=bash disable=SC2154 # steps.sh sets $work and $scratch
# Installs the programs that steps need, as root on Debian. Elsewhere a step without its program is
# left out. Sourced by .ci/run.

have() { command -v "$1" >/dev/null; }

# apt_ready succeeds if packages can be installed. It updates the package lists once per run.
apt_ready() {
    [ "$(id -u)" = 0 ] && have apt-get || return 1
    [ -e "$work/apt.updated" ] || apt_get update || return 1
    touch "$work/apt.updated"
}

# apt_get takes a lock of its own, since checks run side by side and apt-get update does not wait for another.
apt_get() {
    if ! DEBIAN_FRONTEND=noninteractive flock "$work/apt.lock" apt-get -o DPkg::Lock::Timeout=60 "$@" >"$scratch/apt.log" 2>&1; then
        tail -n 3 "$scratch/apt.log"
        return 1
    fi
}

# ensure PROGRAM PACKAGE installs a package if a program is missing. It succeeds if the program exists.
ensure() {
    if ! have "$1" && apt_ready; then
        apt_get install -y --no-install-recommends "$2" || true
    fi
    have "$1"
}

# ensure_sshd installs OpenSSH's server, with the file that keeps Debian from starting it as a service.
ensure_sshd() {
    if ! have /usr/sbin/sshd && apt_ready; then
        mkdir -p /etc/ssh
        touch /etc/ssh/sshd_not_to_be_run
    fi
    ensure /usr/sbin/sshd openssh-server
}

# ensure_promtool unpacks the package instead of installing it, which would start a Prometheus server.
# Debian 12 has the program in the package prometheus, and later releases in one of its own.
# It sets $promtool. PATH stays as it is, since the memory of the checks depends on its programs.
ensure_promtool() {
    local package=prometheus folder=$work/promtool
    promtool=promtool
    if ! have promtool && apt_ready; then
        if apt-cache show promtool 2>/dev/null | grep '^Package:' >/dev/null; then
            package=promtool
        fi
        mkdir "$folder"
        if (cd "$folder" && apt_get download "$package" && dpkg-deb -x ./*.deb .); then
            promtool=$folder/usr/bin/promtool
        fi
    fi
    have "$promtool"
}

# unpack_kernel VERSION FOLDER unpacks Debian's newest kernel of a version, such as 6.12, into a new
# folder. Installing it would change how this machine boots.
unpack_kernel() {
    local package
    apt_ready || return 1
    package=$(apt-cache search --names-only "^linux-image-${1//./\\.}\\.[0-9]+.*-cloud-amd64(-unsigned)?\$" | cut -d ' ' -f 1 | sort -V | tail -n 1)
    [ "$package" ] && mkdir "$2" && (cd "$2" && apt_get download "$package" && dpkg-deb -x ./*.deb .)
}
