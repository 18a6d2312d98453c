package postgres

import (
	"context"

	"github.com/jackc/pgx/v5"
)

// For the tests, which stand outside because their server uses this package.
const LockKey = lockKey

var Parse = parse

// Take tries to take the database's lock, as Open does.
func Take(ctx context.Context, c *pgx.ConnConfig) error { return newHolder(c).take(ctx, nil) }
