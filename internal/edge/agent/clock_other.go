//go:build !linux

package agent

func systemClock() Clock { return processClock() }
