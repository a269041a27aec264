//go:build !linux

package result

func readThreadWaits() ThreadWaits { return ThreadWaits{} }
