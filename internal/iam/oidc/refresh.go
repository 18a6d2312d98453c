package oidc

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/base/secret"
)

// A refresh token lets us ask a provider about a person who is not present (OpenID Connect Core, 11 and 12).

// ErrNoOfflineAccess says that the provider would not give a refresh token. Begin again with Provider.OnlineOnly.
var ErrNoOfflineAccess = errs.E(errs.Denied, "the provider refuses offline access")

// ErrRefused says that the provider no longer vouches for a person. Every other error of Refresh says nothing about them.
var ErrRefused = errs.E(errs.Denied, "the provider no longer vouches for this person")

const (
	// shortestRefresh is the shortest lifetime of a refresh token that is of use. One that ends with the browser's
	// session would expire between two checks, which looks like a refusal.
	shortestRefresh = 24 * time.Hour
	maxRefreshToken = 16 << 10 // bytes
)

// offlineRequest returns what a sign-in must add to get a refresh token, as far as the provider says that it has any.
func offlineRequest(p Provider, there *oidc.Provider) (scopes []string, options []oauth2.AuthCodeOption) {
	if p.Issuer == "https://accounts.google.com" { // it has a parameter in place of the scope
		return nil, []oauth2.AuthCodeOption{oauth2.AccessTypeOffline}
	}
	var says struct {
		Scopes []string `json:"scopes_supported"`
		Grants []string `json:"grant_types_supported"`
		Cloud  string   `json:"cloud_instance_name"`
	}
	if there.Claims(&says) != nil {
		return nil, nil
	}
	isOffered := slices.Contains(says.Scopes, oidc.ScopeOfflineAccess) || says.Scopes == nil && slices.Contains(says.Grants, "refresh_token")
	if !slices.Contains(p.Scopes, oidc.ScopeOfflineAccess) {
		if !isOffered {
			return nil, nil
		}
		scopes = []string{oidc.ScopeOfflineAccess}
	}
	// The standard demands this prompt. Microsoft Entra does not, and would turn away everybody who may not consent for themselves.
	if says.Cloud == "" {
		options = []oauth2.AuthCodeOption{oauth2.SetAuthURLParam("prompt", "consent")}
	}
	return scopes, options
}

// refusesOfflineAccess reports whether an error code may be the answer to offlineRequest. Keycloak sends not_allowed.
func refusesOfflineAccess(code string) bool {
	return slices.Contains([]string{"invalid_scope", "invalid_request", "consent_required", "not_allowed"}, code)
}

// lastingToken returns the refresh token of an answer, unless it is said to end soon.
func lastingToken(t *oauth2.Token) secret.String {
	seconds, _ := t.Extra("refresh_expires_in").(float64)
	if seconds > 0 && seconds < shortestRefresh.Seconds() || len(t.RefreshToken) > maxRefreshToken {
		return secret.String{}
	}
	return secret.New(t.RefreshToken)
}

// A Confirmation is a provider's answer that it still knows a person.
type Confirmation struct {
	// Confirmed says that the provider has accepted the old token. RefreshToken then takes its place, even if
	// Refresh fails afterwards. It is zero if the provider gives none that lasts.
	Confirmed    bool
	RefreshToken secret.String

	Groups    []string
	HasGroups bool // the answer has the claim with the groups
	// LacksGroups says that an ID token came without that claim. Some providers do so for a person in no group, and others always.
	LacksGroups bool
}

// Refresh asks a provider whether it still knows a subject, and in which groups.
func (c *Client) Refresh(ctx context.Context, p Provider, subject string, token secret.String) (Confirmation, error) {
	ctx, done, err := c.turn(ctx)
	if err != nil {
		return Confirmation{}, err
	}
	defer done()
	there, err := c.discover(ctx, p.Issuer)
	if err != nil {
		return Confirmation{}, err
	}
	t, err := refresh(ctx, p.config(there), token)
	if err != nil {
		return Confirmation{}, refreshFailure(err)
	}
	answer := Confirmation{Confirmed: true, RefreshToken: lastingToken(t)}
	claims := map[string]any{}
	raw, _ := t.Extra("id_token").(string) // it is optional here
	if raw != "" {
		var id *oidc.IDToken
		id, claims, err = c.verify(ctx, p, there, raw)
		if err != nil {
			return answer, err
		}
		if id.Subject != subject {
			return answer, &ProviderError{errs.E(errs.Denied, "the provider returned a different user")}
		}
	}
	if claims[p.GroupsClaim] == nil && !groupsLeftOut(claims, p.GroupsClaim) && there.UserInfoEndpoint() != "" {
		claims, err = userInfo(ctx, there, t, subject)
		if err != nil {
			return answer, err
		}
	}
	answer.Groups, answer.HasGroups = list(claims[p.GroupsClaim]), claims[p.GroupsClaim] != nil
	answer.LacksGroups = raw != "" && !answer.HasGroups && !groupsLeftOut(claims, p.GroupsClaim)
	return answer, nil
}

// refresh is exchange for a refresh token. It tries the second way only after a clear rejection: an attempt without
// an answer may have used the token up, and the next would then look like a refusal of the person.
func refresh(ctx context.Context, config *oauth2.Config, token secret.String) (*oauth2.Token, error) {
	config.Endpoint.AuthStyle = oauth2.AuthStyleInHeader
	t, inHeader := config.TokenSource(ctx, &oauth2.Token{RefreshToken: token.Reveal()}).Token()
	if !isRejection(inHeader) {
		return t, inHeader
	}
	config.Endpoint.AuthStyle = oauth2.AuthStyleInParams
	t, err := config.TokenSource(ctx, &oauth2.Token{RefreshToken: token.Reveal()}).Token()
	if refusesPerson(inHeader) && err != nil || errorCode(err) == "invalid_client" && errorCode(inHeader) != "" { // the provider wants the header
		return nil, inHeader
	}
	return t, err
}

// isRejection reports whether a token endpoint has understood a request, and has turned it down.
func isRejection(err error) bool {
	var answer *oauth2.RetrieveError
	if !errors.As(err, &answer) {
		return false
	}
	return slices.Contains([]int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden}, answer.Response.StatusCode)
}

func refusesPerson(err error) bool {
	return isRejection(err) && (errorCode(err) == "invalid_grant" || errorCode(err) == "access_denied")
}

// refreshFailure explains an error of refresh.
func refreshFailure(err error) error {
	switch code := errorCode(err); {
	case refusesPerson(err):
		return ErrRefused
	case code == "" || code == "invalid_client":
		return exchangeFailure(err)
	default:
		return &ProviderError{errs.Wrap(errs.Denied, err, "the provider does not accept a refresh token: "+word(code))}
	}
}
