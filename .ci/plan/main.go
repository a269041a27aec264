package main

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"strings"
)

func main() {
	share := flag.Int("share", 5, "one in this many untouched checks has its turn; 1 runs all")
	base := flag.String("base", "", "the commit that the change is based on")
	filter := flag.Bool("touched", false, "print the arguments that are folders with a changed Go file, instead of the plan")
	flag.Parse()
	var err error
	if *filter {
		err = printTouched(".", *base, flag.Args(), os.Stdout)
	} else {
		err = run(".", *share, *base, os.Stdout, os.Stderr)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "plan:", err)
		os.Exit(1)
	}
}

// run writes the plan to out, and a line about the base to log.
func run(repo repository, share int, base string, out, log io.Writer) error {
	if share < 1 {
		return fmt.Errorf("-share %d: want 1 or more", share)
	}
	changed, err := repo.changesSince(base)
	if err != nil {
		return err
	}
	fmt.Fprintln(log, changed)

	head, _ := repo.git("rev-parse", "HEAD") // outside a repository the number is 0
	number, _ := strconv.ParseInt(fmt.Sprintf("%.7s", head), 16, 0)
	now := turn{share: share, commit: int(number)}
	checks, err := repo.checks(changed, now)
	if err != nil {
		return err
	}
	for i, v := range choose(checks, changed, now) {
		fmt.Fprintf(out, "%s\t%s\t%s\n", v, checks[i].name, checks[i].test)
	}
	return nil
}

// printTouched writes a line for each of the folders in which a Go file has changed.
func printTouched(repo repository, base string, folders []string, out io.Writer) error {
	changed, err := repo.changesSince(base)
	if err != nil {
		return err
	}
	for _, folder := range folders {
		if changed.touchPackage(folder) {
			fmt.Fprintln(out, folder)
		}
	}
	return nil
}

// repository is the root directory of a checkout.
type repository string

func (r repository) git(args ...string) (string, error) { return r.command("git", args...) }

// command runs a program in the root directory and returns its output without the last newline.
func (r repository) command(program string, args ...string) (string, error) {
	c := exec.Command(program, args...)
	c.Dir = string(r)
	out, err := c.Output()
	var failed *exec.ExitError
	if errors.As(err, &failed) {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(c.Args, " "), err, strings.TrimSpace(string(failed.Stderr)))
	}
	return strings.TrimSuffix(string(out), "\n"), err
}
