package alert

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/url"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/notify/chat"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

// Standard is the format of a webhook that gets KeepMQ's own JSON. The other formats are
// those of package chat. Whoever knows a chat service's URL can post there, so it is sealed.
const Standard = "standard"

// sealedURLFor binds a sealed URL to its webhook.
func sealedURLFor(id string) []byte { return []byte("webhook url 1\x00" + id) }

// defaultFormat returns the format of a webhook for which none was chosen.
func defaultFormat(address string) string {
	if format, ok := chat.Detect(address); ok {
		return string(format)
	}
	return Standard
}

// setURL checks a URL and stores it in h, as h's format requires.
func (s *Service) setURL(h *Webhook, address string, sealer *keyring.Sealer) error {
	if err := s.Webhooks.CheckURL(address); err != nil {
		return err
	}
	if h.Format == Standard {
		h.URL, h.sealedURL = address, ""
		return nil
	}
	u, err := url.Parse(address)
	if err != nil {
		return errs.E(errs.Invalid, "the URL must look like https://host/path")
	}
	if u.Path == "" || u.Path == "/" {
		return errs.E(errs.Invalid, "the URL has no path; copy all of it from %s, or for ntfy add the topic", h.Format)
	}
	h.URL = "https://" + u.Host + "/…"
	h.sealedURL = base64.StdEncoding.EncodeToString(sealer.Seal(nil, []byte(address), sealedURLFor(h.ID)))
	return nil
}

// changeURL applies a change of the URL, of the format, or of both. It reports whether
// the webhook may now go to somebody else. The URL as it is shown counts as no change.
func (s *Service) changeURL(h *Webhook, c WebhookChange, sealer *keyring.Sealer) (moved bool, err error) {
	if c.Format != nil {
		h.Format = *c.Format
	}
	switch {
	case c.URL != nil && *c.URL != h.URL:
		return true, s.setURL(h, *c.URL, sealer)
	case h.sealedURL == "":
		return false, s.setURL(h, h.URL, sealer)
	case h.Format == Standard:
		return false, errs.E(errs.Invalid, "the format %s shows its URL, and this one is secret; give the URL again", Standard)
	}
	return false, nil
}

// address returns where requests to h go.
func (s *Service) address(ctx context.Context, h Webhook) (string, error) {
	if h.sealedURL == "" {
		return h.URL, nil
	}
	sealer, err := s.Ring.Sealer(ctx, h.Org)
	if err != nil {
		return "", err
	}
	sealed, err := base64.StdEncoding.DecodeString(h.sealedURL)
	if err != nil {
		return "", fmt.Errorf("open the webhook's URL: %w", err)
	}
	plain, err := sealer.Open(nil, sealed, sealedURLFor(h.ID))
	if err != nil {
		return "", fmt.Errorf("open the webhook's URL: %w", err)
	}
	return chat.Format(h.Format).Address(string(plain)), nil
}

// destination changes whenever h's URL does, and reveals nothing of a secret one.
func (h Webhook) destination() string { return h.URL + h.sealedURL }
