package alert

import (
	"context"
	"encoding/base64"
	"fmt"
	"net/url"
	"strings"

	"github.com/keepmq/keepmq/internal/base/errs"
	"github.com/keepmq/keepmq/internal/notify/chat"
	"github.com/keepmq/keepmq/internal/notify/webhook"
	"github.com/keepmq/keepmq/internal/storage/keyring"
)

// Standard is the format of a webhook that gets KeepMQ's own JSON. The other formats are
// those of package chat.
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

// URLHidden reports whether h.URL leaves out a part of the address.
func (h Webhook) URLHidden() bool { return strings.HasSuffix(h.URL, webhook.HiddenPart) }

// setURL checks a URL and stores it in h.
func (s *Service) setURL(h *Webhook, address string, sealer *keyring.Sealer) error {
	if strings.HasSuffix(address, webhook.HiddenPart) {
		return errs.E(errs.Invalid, "the URL is cut short, as lists show it; give the whole one")
	}
	if err := s.Webhooks.CheckURL(address); err != nil {
		return err
	}
	if err := checkChatURL(h.Format, address); err != nil {
		return err
	}
	h.sealURL(address, sealer)
	return nil
}

func checkChatURL(format, address string) error {
	u, err := url.Parse(address)
	if err != nil {
		return errs.E(errs.Invalid, "the URL must look like https://host/path")
	}
	if format != Standard && len(u.Path) <= 1 {
		return errs.E(errs.Invalid, "the URL has no path; copy all of it from %s, or for ntfy add the topic", format)
	}
	return nil
}

func (h *Webhook) sealURL(address string, sealer *keyring.Sealer) {
	h.URL, h.clearURL = webhook.ShownURL(address), ""
	h.sealedURL = base64.StdEncoding.EncodeToString(sealer.Seal(nil, []byte(address), sealedURLFor(h.ID)))
}

func (h Webhook) openURL(sealer *keyring.Sealer) (string, error) {
	if h.sealedURL == "" {
		return h.clearURL, nil
	}
	sealed, err := base64.StdEncoding.DecodeString(h.sealedURL)
	if err != nil {
		return "", fmt.Errorf("open the webhook's URL: %w", err)
	}
	plain, err := sealer.Open(nil, sealed, sealedURLFor(h.ID))
	return string(plain), errs.While("open the webhook's URL", err)
}

// changeURL applies a change of the URL, of the format, or of both. It reports whether
// the webhook may now go to somebody else. The URL as it is shown counts as no change.
func (s *Service) changeURL(h *Webhook, c WebhookChange, sealer *keyring.Sealer) (moved bool, err error) {
	if c.Format != nil {
		h.Format = *c.Format
	}
	if h.sealedURL == "" {
		h.sealURL(h.clearURL, sealer)
	}
	address, err := h.openURL(sealer) // a damaged one can still be replaced or disabled
	switch {
	case c.URL != nil && *c.URL != h.URL && *c.URL != address:
		return true, s.setURL(h, *c.URL, sealer)
	case c.Format == nil:
		return false, nil
	case err != nil:
		return false, err
	}
	return false, checkChatURL(h.Format, address)
}

// address returns where requests to h go.
func (s *Service) address(ctx context.Context, h Webhook) (string, error) {
	sealer, err := s.Ring.Sealer(ctx, h.Org)
	if err != nil {
		return "", err
	}
	address, err := h.openURL(sealer)
	return chat.Format(h.Format).Address(address), err
}

// destination changes whenever h's URL does, and reveals nothing of a secret one.
func (h Webhook) destination() string { return h.URL + h.sealedURL }
