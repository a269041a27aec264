package testenv

import (
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strconv"
)

// gcPercent trades memory for time. Tests have small heaps, and would spend a quarter of their CPU
// time collecting them.
const gcPercent = 400

// Prepare sets up a test process. Call it from TestMain, unless that calls leaks.VerifyTestMain. It
// leaves alone the settings that the user has made with -parallel, GOGC and TMPDIR.
func Prepare() {
	flag.Parse()
	if err := prepare(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(2)
	}
}

func prepare() error {
	for _, variable := range []string{fullVariable, longVariable} {
		if value := os.Getenv(variable); value != "" && value != "0" && value != "1" {
			return fmt.Errorf("%s=%s: want 1 for that form of the tests, or 0 for the default", variable, value)
		}
	}
	if Measuring() {
		return nil // what speeds up tests would distort the figures
	}
	if os.Getenv("GOGC") == "" {
		debug.SetGCPercent(gcPercent)
	}
	if err := keepFilesInMemory(); err != nil {
		return err
	}
	given := false
	flag.Visit(func(f *flag.Flag) { given = given || f.Name == "test.parallel" })
	if given {
		return nil
	}
	return flag.Set("test.parallel", strconv.Itoa(max(atOnce, runtime.GOMAXPROCS(0))))
}
