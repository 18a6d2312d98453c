package keyservice

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/keepmq/keepmq/internal/storage/keyring"
)

const (
	// lookupTime bounds the lookup of a token. Together with timeout, it fits into the check of a node.
	lookupTime = 3 * time.Second
	// shortestPeriod lets a token outlast one missed renewal. Package keys renews every five minutes.
	shortestPeriod = 10 * time.Minute
)

// Warning implements keyring.Warner. It says if the process's credential will end in spite of renewals.
func (Services) Warning(ctx context.Context, p keyring.Protection) string {
	switch p.Kind {
	case keyring.Vault:
		if end := vaultTokenEnd(ctx); end != "" {
			return "Vault's token " + end + ". The server cannot start once it has ended. " +
				"Unless Vault Agent replaces it, make one with: vault token create -policy=keepmq -orphan -period=768h"
		}
	case keyring.AWSKMS:
		if keys, static := staticCredentials(); static && keys.SessionToken != "" {
			return "AWS_SESSION_TOKEN has a fixed end. The server cannot start once it has ended. Give it a role instead."
		}
	}
	return ""
}

// tokenInfo is the answer of Vault's auth/token/lookup-self. Durations are in seconds.
type tokenInfo struct {
	Expires     time.Time `json:"expire_time"` // zero: never
	Created     int64     `json:"creation_time"`
	ExplicitMax int64     `json:"explicit_max_ttl"`
	Period      int64     `json:"period"`
	Renewable   bool      `json:"renewable"`
	Uses        int       `json:"num_uses"`
	Role        string    `json:"role"`
}

// vaultTokenEnd completes the sentence "The token ...". It returns "" for one that lasts while it is renewed.
func vaultTokenEnd(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, lookupTime)
	defer cancel()
	var t tokenInfo
	err := askVault(ctx, http.MethodGet, "auth/token/lookup-self", nil, &t)
	switch {
	case err != nil:
		return "may have a fixed end: Vault does not describe it, which its policy \"default\" would allow"
	case t.Uses != 0:
		return "has a fixed end: the number of its uses is limited"
	case t.Expires.IsZero():
		return ""
	case !t.Renewable:
		return "has a fixed end: " + t.Expires.UTC().Format(time.RFC3339)
	case t.ExplicitMax > 0:
		return "has a fixed end: " + time.Unix(t.Created+t.ExplicitMax, 0).UTC().Format(time.RFC3339) + " at the latest"
	case t.Period == 0 && t.Role != "":
		return "has a fixed end, unless its role gives it a period"
	case t.Period == 0:
		return "has a fixed end: it is not periodic, so renewals stop at Vault's maximum lifetime, 32 days by default"
	case t.Period <= int64(shortestPeriod.Seconds()):
		return fmt.Sprintf("may end between two renewals: its period is only %d seconds", t.Period)
	}
	return ""
}
