//go:build !race

package testenv

// atOnce is how many parallel tests run at once, also where there are fewer processors: most of
// them wait for clocks, disks and other processes.
const atOnce = 12
