package registry

import (
	"github.com/keepmq/keepmq/internal/iam/access"
	"github.com/keepmq/keepmq/internal/iam/applications"
	"github.com/keepmq/keepmq/internal/iam/authorities"
	"github.com/keepmq/keepmq/internal/iam/certificates"
	"github.com/keepmq/keepmq/internal/iam/core"
	"github.com/keepmq/keepmq/internal/iam/credentials"
	"github.com/keepmq/keepmq/internal/iam/devices"
	"github.com/keepmq/keepmq/internal/iam/enrolment"
	"github.com/keepmq/keepmq/internal/iam/hostnames"
	"github.com/keepmq/keepmq/internal/iam/idempotency"
	"github.com/keepmq/keepmq/internal/iam/ledger"
	"github.com/keepmq/keepmq/internal/iam/limits"
	"github.com/keepmq/keepmq/internal/iam/members"
	"github.com/keepmq/keepmq/internal/iam/networks"
	"github.com/keepmq/keepmq/internal/iam/oauth"
	"github.com/keepmq/keepmq/internal/iam/orgs"
	"github.com/keepmq/keepmq/internal/iam/people"
	"github.com/keepmq/keepmq/internal/iam/rbac"
	"github.com/keepmq/keepmq/internal/iam/records"
	"github.com/keepmq/keepmq/internal/iam/refusals"
	"github.com/keepmq/keepmq/internal/iam/users"
	"github.com/keepmq/keepmq/internal/iam/verify"
	"github.com/keepmq/keepmq/internal/mqtt/auth"
)

// The names that callers need, so that they import this package alone.

// DeviceSet is a type of package access.
type DeviceSet = access.DeviceSet

// Types of package core.
type (
	Actor     = core.Actor
	Authority = core.Authority
	Page      = core.Page
)

// Types of package records.
type (
	Application   = records.Application
	Details       = records.Details
	DetailsChange = records.DetailsChange
	Device        = records.Device
	DeviceInfo    = records.DeviceInfo
	DeviceName    = records.DeviceName
	DeviceType    = records.DeviceType
	Group         = records.Group
	HomeOptions   = records.HomeOptions
	Lock          = records.Lock
	Member        = records.Member
	Org           = records.Org
	Person        = records.Person
	Role          = records.Role
	Rule          = records.Rule
	Service       = records.Service
	Team          = records.Team
	User          = records.User
)

// Constants of package records.
const (
	ClassDevice   = records.ClassDevice
	ClassGateway  = records.ClassGateway
	LockAddress   = records.LockAddress
	LockClient    = records.LockClient
	LockPrincipal = records.LockPrincipal
	LockType      = records.LockType
	ProfileHome   = records.ProfileHome
	ProfileIoT2   = records.ProfileIoT2
	ProfilePlain  = records.ProfilePlain
)

// ParseLogged calls [records.ParseLogged].
func ParseLogged(s string) auth.Principal {
	return records.ParseLogged(s)
}

// ParseWho calls [records.ParseWho].
func ParseWho(s string) (auth.Principal, error) {
	return records.ParseWho(s)
}

// Types of package refusals.
type (
	NotedRefusal = refusals.NotedRefusal
	RefusalClass = refusals.RefusalClass
)

// Constants of package refusals.
const (
	RefusedAttempts    = refusals.RefusedAttempts
	RefusedCertificate = refusals.RefusedCertificate
	RefusedClone       = refusals.RefusedClone
	RefusedCredential  = refusals.RefusedCredential
	RefusedLimit       = refusals.RefusedLimit
	RefusedMalformed   = refusals.RefusedMalformed
	RefusedNetwork     = refusals.RefusedNetwork
	RefusedOrg         = refusals.RefusedOrg
	RefusedPermission  = refusals.RefusedPermission
	RefusedPolicy      = refusals.RefusedPolicy
	RefusedPublish     = refusals.RefusedPublish
	RefusedReceive     = refusals.RefusedReceive
	RefusedRenewal     = refusals.RefusedRenewal
	RefusedRights      = refusals.RefusedRights
	RefusedRule        = refusals.RefusedRule
	RefusedSession     = refusals.RefusedSession
)

// Types of package limits.
type (
	Limits      = limits.Limits
	RequestRate = limits.RequestRate
)

// ParseKind calls [limits.ParseKind].
func ParseKind(s string) (string, error) {
	return limits.ParseKind(s)
}

// Types of package networks.
type (
	Compliance      = networks.Compliance
	Network         = networks.Network
	Policies        = networks.Policies
	RefusedConnects = networks.RefusedConnects
)

// Constants of package networks.
const (
	NetworkAllow      = networks.NetworkAllow
	NetworkDeny       = networks.NetworkDeny
	NetworkOff        = networks.NetworkOff
	PolicyBoth        = networks.PolicyBoth
	PolicyCertificate = networks.PolicyCertificate
	PolicyEither      = networks.PolicyEither
	PolicyToken       = networks.PolicyToken
)

// Types of package members.
type (
	MemberChange = members.MemberChange
	RoleCount    = members.RoleCount
	RoleHolder   = members.RoleHolder
	Support      = members.Support
)

// Types of package orgs.
type (
	HomeChange = orgs.HomeChange
)

// Types of package applications.
type (
	Bridge         = applications.Bridge
	BridgeRoute    = applications.BridgeRoute
	BridgeSettings = applications.BridgeSettings
	Monitor        = applications.Monitor
)

// Constants of package applications.
const (
	BridgeIn  = applications.BridgeIn
	BridgeOut = applications.BridgeOut
)

// Types of package devices.
type (
	Certificate      = devices.Certificate
	DeviceFilter     = devices.DeviceFilter
	DeviceInfoChange = devices.DeviceInfoChange
	MadeDevice       = devices.MadeDevice
	NewDevice        = devices.NewDevice
	Reach            = devices.Reach
	TypeFilter       = devices.TypeFilter
)

// GatewayGroups is how the IDs of the gateways' own resource groups begin.
const GatewayGroups = records.GatewayGroups

// GatewayGroup calls [devices.GatewayGroup].
func GatewayGroup(d Device) string {
	return devices.GatewayGroup(d)
}

// Types of package credentials.
type (
	Credential       = credentials.Credential
	CredentialFilter = credentials.CredentialFilter
	Issuer           = credentials.Issuer
	Rotation         = credentials.Rotation
	Used             = credentials.Used
)

// ParseRules calls [users.ParseRules].
func ParseRules(text string) ([]Rule, error) {
	return users.ParseRules(text)
}

// RuleLines calls [users.RuleLines].
func RuleLines(rules []Rule) []string {
	return users.RuleLines(rules)
}

// Types of package certificates.
type (
	CertificateStanding = certificates.CertificateStanding
	CertificateTotals   = certificates.CertificateTotals
	Ending              = certificates.Ending
	EndingFilter        = certificates.EndingFilter
	Hit                 = certificates.Hit
	Lateness            = certificates.Lateness
	RecoveryPolicy      = certificates.RecoveryPolicy
	Revocation          = certificates.Revocation
)

// ReasonOf calls [certificates.ReasonOf].
func ReasonOf(name string) (int, error) {
	return certificates.ReasonOf(name)
}

// Types of package enrolment.
type (
	Batch    = enrolment.Batch
	BatchUse = enrolment.BatchUse
)

// Constants of package enrolment.
const (
	DefaultEnrolment = enrolment.DefaultEnrolment
)

// Types of package authorities.
type (
	AuthorityChange = authorities.AuthorityChange
	ClientAuthority = authorities.ClientAuthority
	MissingList     = authorities.MissingList
)

// Types of package hostnames.
type (
	ServerCertificate = hostnames.ServerCertificate
)

// Types of package people.
type (
	External       = people.External
	Factor         = people.Factor
	GroupRole      = people.GroupRole
	Invitation     = people.Invitation
	Invited        = people.Invited
	Login          = people.Login
	Passkey        = people.Passkey
	PendingAddress = people.PendingAddress
	PersonChange   = people.PersonChange
	Reset          = people.Reset
	Session        = people.Session
	SignInProvider = people.SignInProvider
)

// Constants of package people.
const (
	CodeLife   = people.CodeLife
	ForCLI     = people.ForCLI
	ForConsole = people.ForConsole
)

// Values of package people.
var (
	ErrMailedCode   = people.ErrMailedCode
	ErrSecondFactor = people.ErrSecondFactor
)

// Types of package oauth.
type (
	Authorization        = oauth.Authorization
	AuthorizationRequest = oauth.AuthorizationRequest
	Introspection        = oauth.Introspection
	Redemption           = oauth.Redemption
	SignInApp            = oauth.SignInApp
	SignInRequest        = oauth.SignInRequest
	Tokens               = oauth.Tokens
)

// Constants of package oauth.
const (
	CommandLine        = oauth.CommandLine
	SignInRequestLife  = oauth.SignInRequestLife
	SignInRequestPause = oauth.SignInRequestPause
)

// OAuthCode calls [oauth.OAuthCode].
func OAuthCode(err error) string {
	return oauth.OAuthCode(err)
}

// ReadScope calls [oauth.ReadScope].
func ReadScope(s string) (rbac.Set, error) {
	return oauth.ReadScope(s)
}

// UnsupportedGrant calls [oauth.UnsupportedGrant].
func UnsupportedGrant(name string) error {
	return oauth.UnsupportedGrant(name)
}

// Types of package verify.
type (
	Explanation = verify.Explanation
	Question    = verify.Question
	Reader      = verify.Reader
)

// Types of package idempotency.
type (
	Repeatable = idempotency.Repeatable
)

// Values of package idempotency.
var (
	ErrAtWork = idempotency.ErrAtWork
)

// A Right is one thing that somebody was allowed to do; see [ledger.Right].
type Right = ledger.Right
