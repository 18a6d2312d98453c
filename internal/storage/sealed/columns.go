package sealed

var (
	byID    = []string{"id"}
	byOrgID = []string{"org", "id"}
	byEntry = []string{"org", "incident", "number"}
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

// Columns lists them all, the one that may be very large last.
var Columns = []*Column{
	PersonName, PersonEmail, SignInSubject, InvitationEmail, LetterAddress, LetterError, MailedCodeAddress, PasswordAskEmail,
	AlertEmails, AlertSubject, AlertSummary, DeliveryTarget, DeliveryBody, DeliveryError, AlarmSummary, AlarmComment,
	IncidentWords, IncidentStep, TunnelRequester, TunnelApprover, TunnelEnding, VersionAuthor, RevisionAuthor,
	ContactAddress, ContactService, MuteComment, AutomationDefinition, MemberAddress, MemberGroups, ErasureIdentifiers, AuditRecord,
}
