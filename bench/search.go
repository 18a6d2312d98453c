package main

import (
	"context"
)

// search measures the slowest kind of device search. No peer has a registry of devices.
func search(ctx context.Context, _ *bench, r *Result) error {
	values, err := goBenchmark(ctx, "./internal/device/bulk", "BenchmarkSearch", 10)
	if err == nil {
		r.add("slowest of 32 filters, ms", keepmq{}.Name(), values["slowest-ms"])
	}
	return err
}
