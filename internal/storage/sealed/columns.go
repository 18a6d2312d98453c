package sealed

import "slices"

var (
	byID    = []string{"id"}
	byOrgID = []string{"org", "id"}
	byEntry = []string{"org", "incident", "number"}

	byTypeID   = []string{"org", "type", "id"}
	byDevice   = []string{"org", "type", "device"}
	byLogEntry = []string{"org", "type", "device", "id"}
)

// The sealed columns. Their names and rows are part of the stored format.
var (
	PersonName    = &Column{Table: "person", Name: "name", Row: byID}
	PersonEmail   = &Column{Table: "person", Name: "email", Row: byID, Hashed: true}
	SignInSubject = &Column{Table: "sign_in_subject", Name: "subject", Row: []string{"org", "provider", "person"}, Hashed: true}
	MemberAddress = &Column{Table: "member", Name: "address", Row: []string{"org", "person"}}
	MemberGroups  = &Column{Table: "member", Name: "provider_groups", Row: []string{"org", "person"}}

	InvitationEmail   = &Column{Table: "invitation", Name: "email", Row: byOrgID}
	LetterAddress     = &Column{Table: "letter", Name: "address", Row: byID}
	LetterError       = &Column{Table: "letter", Name: "last_error", Row: byID}
	MailedCodeAddress = &Column{Table: "mailed_code", Name: "address", Row: []string{"person", "created_at"}, Key: []string{"hash"}}
	PasswordAskEmail  = &Column{Table: "password_ask", Name: "email", Row: byID}

	AlertEmails    = &Column{Table: "alert_setting", Name: "emails", Row: []string{"org"}}
	AlertSubject   = &Column{Table: "alert", Name: "subject", Row: byOrgID, Hashed: true, Lenient: true}
	AlertSummary   = &Column{Table: "alert", Name: "summary", Row: byOrgID, Lenient: true}
	DeliveryTarget = &Column{Table: "alert_delivery", Name: "target", Row: byOrgID, Hashed: true, Only: "kind = 'mail'", Lenient: true}
	DeliveryBody   = &Column{Table: "alert_delivery", Name: "body", Row: byOrgID, Lenient: true}
	DeliveryError  = &Column{Table: "alert_delivery", Name: "last_error", Row: byOrgID, Lenient: true}
	ContactAddress = &Column{Table: "contact", Name: "address", Row: byOrgID, Lenient: true}
	ContactService = &Column{Table: "contact", Name: "service", Row: byOrgID, Lenient: true}

	AutomationDefinition = &Column{Table: "automation", Name: "definition", Row: byOrgID, Lenient: true}

	MuteComment  = &Column{Table: "alarm_mute", Name: "comment", Row: byOrgID, Lenient: true}
	AlarmSummary = &Column{Table: "alarm", Name: "summary", Row: byOrgID, Lenient: true}
	AlarmComment = &Column{Table: "alarm", Name: "comment", Row: byOrgID, Lenient: true}

	IncidentWords = &Column{Table: "incident_entry", Name: "words", Row: byEntry}
	IncidentStep  = &Column{Table: "incident_entry", Name: "step", Row: byEntry}

	TunnelRequester = &Column{Table: "edge_tunnel", Name: "requester", Row: byOrgID}
	TunnelApprover  = &Column{Table: "edge_tunnel", Name: "approved_by", Row: byOrgID}
	TunnelEnding    = &Column{Table: "edge_tunnel", Name: "ending", Row: byOrgID}
	VersionAuthor   = &Column{Table: "edge_version", Name: "created_by", Row: []string{"org", "type", "device", "number"}}
	RevisionAuthor  = &Column{Table: "edge_fleet_revision", Name: "created_by", Row: []string{"org", "fleet", "number"}}

	// The audit log outlives organisations, so the installation's key seals all of it.
	AuditRecord = &Column{Table: "audit_event", Name: "record", Row: []string{"seq"}}

	ErasureIdentifiers = &Column{Table: "erasure", Name: "identifiers", Row: byID}
)

// The sealed columns that describe devices, or hold copies of that.
var (
	DeviceInfo           = &Column{Table: "device", Name: "info", Row: byTypeID}
	DeviceMetadata       = &Column{Table: "device", Name: "metadata", Row: byTypeID}
	DeviceStatedMetadata = &Column{Table: "device", Name: "stated_metadata", Row: byTypeID, Like: "metadata"}
	DeviceExtensions     = &Column{Table: "device", Name: "extensions", Row: byTypeID}
	TypeInfo             = &Column{Table: "device_type", Name: "info", Row: byOrgID}
	TypeMetadata         = &Column{Table: "device_type", Name: "metadata", Row: byOrgID}
	UserMetadata         = &Column{Table: "mqtt_user", Name: "metadata", Row: []string{"org", "name"}}
	ThingBody            = &Column{Table: "thing", Name: "body", Row: byTypeID}

	DevicePlace      = &Column{Table: "device_location", Name: "place", Row: byDevice}
	DeviceLogMessage = &Column{Table: "device_log", Name: "message", Row: byLogEntry, Lenient: true}
	DeviceLogData    = &Column{Table: "device_log", Name: "sealed_data", Row: byLogEntry}
	ReplacedMetadata = &Column{Table: "managed_device", Name: "replaced_metadata", Row: byDevice, Lenient: true}
	DecoderState     = &Column{Table: "decoder_state", Name: "content", Row: byDevice}
	JobFilter        = &Column{Table: "device_job", Name: "filter", Row: byOrgID}

	LastMetadata = &Column{Table: "last_metadata", Name: "metadata", Row: byDevice, InJournal: true,
		Key: []string{"org", "type", "device", "uid"}}
	HandoverMetadata = &Column{Table: "handover_order", Name: "metadata", Row: byDevice, InJournal: true,
		Key: []string{"org", "type", "device", "made_at"}}
)

// Columns lists them all.
var Columns = slices.Concat(deviceColumns, personalColumns)

// deviceColumns are sealed since stored format 20.
var deviceColumns = []*Column{
	TypeInfo, TypeMetadata, ThingBody, JobFilter, HandoverMetadata, DevicePlace, DeviceInfo, DeviceMetadata, DeviceStatedMetadata,
	DeviceExtensions, LastMetadata, ReplacedMetadata, DecoderState, DeviceLogMessage, DeviceLogData, UserMetadata,
}

// personalColumns are sealed since stored format 12, or since they exist. The one that may be very large is last.
var personalColumns = []*Column{
	PersonName, PersonEmail, SignInSubject, InvitationEmail, LetterAddress, LetterError, MailedCodeAddress, PasswordAskEmail,
	AlertEmails, AlertSubject, AlertSummary, DeliveryTarget, DeliveryBody, DeliveryError, AlarmSummary, AlarmComment,
	IncidentWords, IncidentStep, TunnelRequester, TunnelApprover, TunnelEnding, VersionAuthor, RevisionAuthor,
	ContactAddress, ContactService, MuteComment, AutomationDefinition, MemberAddress, MemberGroups, ErasureIdentifiers, AuditRecord,
}
