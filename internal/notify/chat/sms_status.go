package chat

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
)

var messageSID = regexp.MustCompile(`^(SM|MM)[0-9a-fA-F]{32}$`)

// Receipt returns the ID by which the status of an accepted message can be fetched, given the response. It is "" for all formats but SMS.
func (d Destination) Receipt(response []byte) string {
	var accepted struct {
		SID string `json:"sid"`
	}
	if d.Format != SMS || json.Unmarshal(response, &accepted) != nil || !messageSID.MatchString(accepted.SID) {
		return ""
	}
	return accepted.SID
}

// StatusRequest returns the URL and the headers of the GET request for a message's status.
func (d Destination) StatusRequest(receipt string) (url string, header map[string]string) {
	return strings.TrimSuffix(d.Endpoint(), ".json") + "/" + receipt + ".json", map[string]string{"Authorization": d.twilioAuthorization()}
}

// A Status says what has become of an accepted message. The zero Status says that this is not known.
type Status struct {
	Underway  bool
	Delivered bool
	Failure   string // the cause and the remedy, if it will not arrive
}

// carrierErrors explains the codes with which Twilio reports that an accepted message has failed.
var carrierErrors = map[int]string{
	30002: "the Twilio account is suspended; check its balance and status",
	30003: "the recipient's phone is switched off or unreachable",
	30004: "the recipient or their carrier blocks this sender",
	30005: "the recipient's number is unknown; check it",
	30006: "the recipient's number is a landline, or its carrier cannot be reached; give a mobile number",
	30007: "the carrier has filtered the message as spam; register the sender at Twilio",
	30032: "the toll-free sender is not verified; complete the toll-free verification at Twilio",
	30034: "US carriers block senders that are not registered; register the number for A2P 10DLC at Twilio",
}

// ReadStatus interprets the response to a StatusRequest. It quotes only numbers from the response.
func (d Destination) ReadStatus(response []byte) Status {
	var message struct {
		Status string `json:"status"`
		Code   int    `json:"error_code"`
	}
	if json.Unmarshal(response, &message) != nil {
		return Status{}
	}
	switch message.Status {
	case "accepted", "queued", "sending", "sent":
		return Status{Underway: true}
	case "delivered", "read":
		return Status{Delivered: true}
	case "failed", "undelivered", "canceled":
		reason := cmp.Or(carrierErrors[message.Code], "Twilio accepted the message, but could not deliver it; look up the code at twilio.com/docs/api/errors")
		return Status{Failure: fmt.Sprintf("%s (Twilio error %d)", reason, message.Code)}
	}
	return Status{}
}
