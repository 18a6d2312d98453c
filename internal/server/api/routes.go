package api

import (
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"github.com/keepmq/keepmq/internal/edge/link"
)

// routes is every route of the API. Operations of get, create, update, act, end
// and remove need a caller; those of open do not.
func (s *server) routes(mux *http.ServeMux, a huma.API) {
	single(s, a, "/me", "get-me", "Who the caller is", s.me)
	update(s, a, "/me", "update-me", "Change the caller's name or e-mail address", s.updateMe)
	end(s, a, "/me/password", "set-password", "Set the caller's password and end their other sessions", s.setPassword)
	get(s, a, "/me/second-factors", "list-second-factors", "List the caller's second factors", s.listFactors)
	create(s, a, "/me/second-factors", "create-second-factor", "Add an authenticator, to be confirmed", s.createFactor)
	act(s, a, "/me/second-factors/{id}/confirm", "confirm-second-factor", "Confirm an authenticator with one of its codes", s.confirmFactor)
	remove(s, a, "/me/second-factors/{id}", "delete-second-factor", "Delete an authenticator", s.deleteFactor)
	act(s, a, "/me/recovery-codes", "renew-recovery-codes", "Replace the caller's recovery codes", s.renewRecovery)
	end(s, a, "/me/verify", "verify-session", "Verify a second factor in this session", s.verifyMe)
	remove(s, a, "/me/sessions", "delete-other-sessions", "Sign the caller out everywhere else", s.deleteOtherSessions)
	open(s, a, "/sign-in/password", "log-in", "Sign in with a password and, if there is one, a second factor", s.logIn)
	get(s, a, "/me/sessions", "list-sessions", "List where the caller is signed in", s.listSessions)
	remove(s, a, "/me/sessions/{id}", "delete-session", "End one of the caller's sessions", s.deleteSession)
	create(s, a, "/me/sign-in-codes", "create-sign-in-code", "Make a one-time sign-in code for the caller", s.createSignInCode)
	open(s, a, "/sign-in", "sign-in", "Exchange a one-time code for an access token", s.signIn)
	end(s, a, "/sign-out", "sign-out", "End the caller's access token", s.signOut)

	get(s, a, "/orgs", "list-orgs", "List organisations", s.listOrgs)
	create(s, a, "/orgs", "create-org", "Create an organisation", s.createOrg)
	single(s, a, "/orgs/{org}", "get-org", "Show an organisation", s.getOrg)
	update(s, a, "/orgs/{org}", "update-org", "Rename, disable or enable an organisation, or change a home's settings", s.updateOrg)
	remove(s, a, "/orgs/{org}", "delete-org", "Delete an organisation and shred its data", s.deleteOrg)

	get(s, a, "/orgs/{org}/history", "get-history", "Show what an organisation has used in the last hour, day or month", s.getHistory)
	get(s, a, "/orgs/{org}/limits", "list-limits", "Show the limits of an organisation, and what it uses", s.listLimits)
	update(s, a, "/orgs/{org}/limits", "update-limits", "Set or unset limits of an organisation", s.updateLimits)
	act(s, a, "/orgs/{org}/limits/preset", "preset-limits", "Apply a preset of limits to an organisation and its clients", s.presetLimits)
	get(s, a, "/orgs/{org}/kinds/{kind}/limits", "list-kind-limits", "Show the limits of all devices, gateways or applications", s.listKindLimits)
	update(s, a, "/orgs/{org}/kinds/{kind}/limits", "update-kind-limits", "Set or unset lower limits for all devices, gateways or applications", s.updateKindLimits)
	get(s, a, "/orgs/{org}/devices/{type}/{id}/limits", "list-device-limits", "Show a device's limits and usage", s.listDeviceLimits)
	get(s, a, "/orgs/{org}/apps/{key}/limits", "list-app-limits", "Show an API key's limits and usage", s.listAppLimits)
	get(s, a, "/orgs/{org}/users/{name}/limits", "list-user-limits", "Show an MQTT user's limits and usage", s.listUserLimits)
	get(s, a, "/orgs/{org}/limit-events", "list-limit-events", "List who reached which limit, latest first", s.listLimitEvents)

	get(s, a, "/orgs/{org}/types", "list-types", "List device types", s.listTypes)
	create(s, a, "/orgs/{org}/types", "create-type", "Create a device type", s.createType)
	single(s, a, "/orgs/{org}/types/{type}", "get-type", "Show a device type", s.getType)
	update(s, a, "/orgs/{org}/types/{type}", "update-type", "Change the certificate lifetime of a device type", s.updateType)
	remove(s, a, "/orgs/{org}/types/{type}", "delete-type", "Delete a device type that has no devices", s.deleteType)
	s.mappingRoutes(a)
	get(s, a, "/orgs/{org}/types/{type}/limits", "list-type-limits", "Show the limits of a device type", s.listTypeLimits)
	update(s, a, "/orgs/{org}/types/{type}/limits", "update-type-limits", "Set or unset lower limits for a device type", s.updateTypeLimits)

	get(s, a, "/orgs/{org}/devices", "list-devices", "List devices", s.listDevices)
	create(s, a, "/orgs/{org}/devices", "create-device", "Create a device; its token is shown once", s.createDevice)
	single(s, a, "/orgs/{org}/devices/{type}/{id}", "get-device", "Show a device", s.getDevice)
	update(s, a, "/orgs/{org}/devices/{type}/{id}", "update-device", "Disable, enable, attach or describe a device, or let a gateway register devices", s.updateDevice)
	get(s, a, "/orgs/{org}/devices/{type}/{id}/connection", "get-device-connection", "Show a device's connection state and recent connections", s.getConnection)
	remove(s, a, "/orgs/{org}/devices/{type}/{id}", "delete-device", "Delete a device", s.deleteDevice)
	act(s, a, "/orgs/{org}/devices/{type}/{id}/token", "rotate-device-token", "Replace a device's token", s.rotateDeviceToken)
	create(s, a, "/orgs/{org}/devices/{type}/{id}/enrolments", "create-enrolment", "Create a one-time enrolment token for a device", s.createEnrolment)
	get(s, a, "/orgs/{org}/devices/{type}/{id}/certificates", "list-certificates", "List a device's certificates", s.listCertificates)
	remove(s, a, "/orgs/{org}/devices/{type}/{id}/certificates/{serial}", "revoke-certificate", "Revoke one of a device's certificates", s.revokeCertificate)
	act(s, a, "/orgs/{org}/revocations", "revoke-certificates", "Revoke device certificates, or count them in a dry run", s.revokeCertificates)

	get(s, a, "/orgs/{org}/apps", "list-apps", "List API keys", s.listApps)
	create(s, a, "/orgs/{org}/apps", "create-app", "Create an API key; its token is shown once", s.createApp)
	single(s, a, "/orgs/{org}/apps/{key}", "get-app", "Show an API key", s.getApp)
	update(s, a, "/orgs/{org}/apps/{key}", "update-app", "Disable or enable an API key, or give it other rights", s.updateApp)
	remove(s, a, "/orgs/{org}/apps/{key}", "delete-app", "Delete an API key", s.deleteApp)
	act(s, a, "/orgs/{org}/apps/{key}/token", "rotate-app-token", "Replace an API key's token", s.rotateAppToken)

	s.accessRoutes(a)
	s.credentialRoutes(a)
	s.batchRoutes(a)
	s.managementRoutes(a)
	s.jobRoutes(a)
	s.certificateRoutes(a)
	s.teamRoutes(a)
	s.serviceRoutes(a)
	s.alertRoutes(a)
	s.integrationRoutes(a)
	s.brokerRoutes(a)
	s.letterRoutes(a)
	s.monitorRoutes(a)
	s.historyRoutes(mux, a)
	s.dashboardRoutes(a)
	s.edgeRoutes(mux, a)
	s.edgeFleetRoutes(a)
	s.incidentRoutes(a)
	s.installationRoutes(a)
	s.exportRoutes(a)
	s.artifactRoutes(mux, a)

	open(s, a, "/enrol", "enrol", "Exchange an enrolment token and a certificate request for a certificate", s.enrol)
	open(s, a, "/renew", "renew", "Renew the certificate that the connection presents", s.renew)

	s.auditRoutes(a)
	s.estRoutes(mux)
	s.oauthRoutes(mux)
	mux.HandleFunc("GET "+base+"/ca.pem", s.caPEM)
	mux.HandleFunc("GET "+base+"/openapi.json", s.document)
	mux.HandleFunc("GET /metrics", s.metrics)
	mux.HandleFunc("GET "+base+"/metrics", s.metrics)
	mux.HandleFunc("GET /healthz", s.healthz)
	mux.HandleFunc("GET /readyz", s.readyz)

	mux.HandleFunc("GET "+base+"/{$}", s.read)
}

// auditRoutes are the routes of the audit log.
func (s *server) auditRoutes(a huma.API) {
	get(s, a, "/audit", "list-audit", "Search audit events, newest first; a short page may not be the last", s.listAudit)
	get(s, a, "/audit/checkpoint", "get-audit-checkpoint", "Get a signed checkpoint of the audit log", s.checkpoint)
	single(s, a, "/audit/retention", "get-audit-retention", "Show how long audit records are kept", s.auditRetention)
	update(s, a, "/audit/retention", "update-audit-retention", "Set how long audit records are kept", s.updateAuditRetention)
	get(s, a, "/audit/export", "export-audit", "Export the audit log with proofs for offline verification", s.exportAudit)
}

// alertRoutes is the routes of alerts and where they are sent.
func (s *server) alertRoutes(a huma.API) {
	get(s, a, "/orgs/{org}/alerts", "list-alerts", "List alerts, newest first", s.listAlerts)
	update(s, a, "/orgs/{org}/alerts/{id}", "update-alert", "Acknowledge, resolve or reopen an alert", s.updateAlert)
	single(s, a, "/orgs/{org}/alert-emails", "get-alert-emails", "Show the e-mail addresses that get alerts", s.getAlertEmails)
	replace(s, a, "/orgs/{org}/alert-emails", "put-alert-emails", "Replace the e-mail recipients of alerts", s.putAlertEmails)
	get(s, a, "/me/alerts", "list-alert-choices", "Show which alerts the caller gets by e-mail", s.listAlertChoices)
	replace(s, a, "/me/alerts/{org}", "put-alert-choice", "Choose which alerts the caller gets by e-mail", s.putAlertChoice)
	get(s, a, "/orgs/{org}/webhooks", "list-webhooks", "List the webhooks that alerts are sent to", s.listWebhooks)
	create(s, a, "/orgs/{org}/webhooks", "create-webhook", "Create a webhook; its secret is shown once", s.createWebhook)
	update(s, a, "/orgs/{org}/webhooks/{id}", "update-webhook", "Change, disable or enable a webhook", s.updateWebhook)
	remove(s, a, "/orgs/{org}/webhooks/{id}", "delete-webhook", "Delete a webhook and its pending deliveries", s.deleteWebhook)
	get(s, a, "/orgs/{org}/webhooks/{id}/deliveries", "list-deliveries", "List a webhook's deliveries, newest first", s.listDeliveries)
	get(s, a, "/orgs/{org}/webhooks/{id}/deliveries/{delivery}", "get-delivery", "Show a delivery and the response to each attempt", s.getDelivery)
	act(s, a, "/orgs/{org}/webhooks/{id}/deliveries/{delivery}/resend", "resend-delivery", "Resend a webhook delivery", s.resendDelivery)
	act(s, a, "/orgs/{org}/webhooks/{id}/test", "test-webhook", "Send a test to a webhook", s.testWebhook)
	act(s, a, "/orgs/{org}/webhooks/{id}/secret", "rotate-webhook-secret", "Rotate a webhook's secret; both secrets sign for a day", s.rotateWebhookSecret)
}

// batchRoutes is the routes of tokens with which many devices enrol.
func (s *server) batchRoutes(a huma.API) {
	get(s, a, "/orgs/{org}/enrolments", "list-batches", "List batch enrolment tokens, newest first", s.listBatches)
	create(s, a, "/orgs/{org}/enrolments", "create-batch", "Create a batch token that registers and enrols devices", s.createBatch)
	get(s, a, "/orgs/{org}/enrolments/{id}/devices", "list-batch-devices", "List the devices that enrolled with a batch token", s.listBatchDevices)
	remove(s, a, "/orgs/{org}/enrolments/{id}", "end-batch", "Revoke a batch token; enrolled devices stay", s.endBatch)
}

// brokerRoutes are the routes of retained messages and clients. Topics and client ids can
// hold anything, so they are never part of a path.
func (s *server) brokerRoutes(a huma.API) {
	get(s, a, "/orgs/{org}/retained", "list-retained", "List retained messages by topic", s.listRetained)
	get(s, a, "/orgs/{org}/retained/message", "get-retained", "Read the retained message of a topic", s.getRetained)
	end(s, a, retainedMessage, "set-retained", "Publish a retained message", s.setRetained)
	act(s, a, "/orgs/{org}/retained/delete", "delete-retained", "Delete retained messages, or count them in a dry run", s.deleteRetained)
	get(s, a, "/orgs/{org}/clients", "list-clients", "List MQTT clients by client id", s.listClients)
	act(s, a, "/orgs/{org}/clients/disconnect", "disconnect-client", "Disconnect a client; its will is published, and it may reconnect", s.disconnectClient)
	get(s, a, "/orgs/{org}/stats", "list-broker-stats", "Show the statistics that MQTT clients get below $SYS", s.listBrokerStats)
	end(s, a, "/orgs/{org}/restart", "restart-org", "Make every client of an organisation reconnect", s.restartOrg(false))
	end(s, a, "/orgs/{org}/reset", "reset-org", "Delete an organisation's sessions and retained messages, and disconnect its clients", s.restartOrg(true))
}

// integrationRoutes are the routes of what carries messages to other systems.
func (s *server) integrationRoutes(a huma.API) {
	s.bridgeRoutes(a)
	s.dataRoutes(a)
}

// dataRoutes are the operations on routes into other systems.
func (s *server) dataRoutes(a huma.API) {
	const one = "/orgs/{org}/routes/{name}"
	get(s, a, "/orgs/{org}/routes", "list-routes", "List routes with their state, lag and rate", s.listRoutes)
	create(s, a, "/orgs/{org}/routes", "create-route", "Create a route with the caller's rights", s.createRoute)
	get(s, a, one, "get-route", "Show a route", s.getRoute)
	act(s, a, one+"/change", "change-route", "Change a route and take it over; its backlog is kept", s.changeRoute)
	act(s, a, one+"/pause", "pause-route", "Stop delivering; messages wait in the backlog", s.pauseRoute(true))
	act(s, a, one+"/resume", "resume-route", "Go on delivering", s.pauseRoute(false))
	remove(s, a, one, "delete-route", "Delete a route with its backlog and its failed messages", s.deleteRoute)
	act(s, a, one+"/test", "test-route", "Show what a route would do with a message, without delivering it", s.testRoute)
	get(s, a, one+"/failed", "list-route-failures", "List the messages that a route could not deliver, oldest first", s.listRouteFailures)
	act(s, a, one+"/retry", "retry-route", "Try failed messages again", s.retryRoute)
	act(s, a, one+"/discard", "discard-route-failures", "Delete failed messages", s.discardRouteFailures)
}

// bridgeRoutes are the routes of bridges to other brokers.
func (s *server) bridgeRoutes(a huma.API) {
	get(s, a, "/orgs/{org}/bridges", "list-bridges", "List bridges and their status", s.listBridges)
	create(s, a, "/orgs/{org}/bridges", "create-bridge", "Create a bridge with at most the caller's permissions", s.createBridge)
	single(s, a, "/orgs/{org}/bridges/{name}", "get-bridge", "Show a bridge", s.getBridge)
	update(s, a, "/orgs/{org}/bridges/{name}", "update-bridge", "Pause or resume a bridge; its queue is kept", s.updateBridge)
	remove(s, a, "/orgs/{org}/bridges/{name}", "delete-bridge", "Delete a bridge and its queue", s.deleteBridge)
}

// certificateRoutes are the routes of the certificates of all devices.
func (s *server) certificateRoutes(a huma.API) {
	get(s, a, "/orgs/{org}/certificates", "list-ending-certificates", "List devices whose newest certificate expires soon or has expired", s.listEnding)
	get(s, a, "/orgs/{org}/certificate-standings", "list-certificate-standings", "Summarise device certificates by type", s.certificateStandings)
	get(s, a, "/server/renewals", "get-renewals", "Summarise the device certificates of the whole installation", s.getRenewals)
	single(s, a, "/orgs/{org}/recovery", "get-recovery", "Show whether devices may renew an expired certificate", s.getRecovery)
	replace(s, a, "/orgs/{org}/recovery", "put-recovery", "Set how late and how often devices may renew an expired certificate", s.putRecovery)
}

// credentialRoutes are the routes of what all tokens have in common.
func (s *server) credentialRoutes(a huma.API) {
	get(s, a, "/orgs/{org}/credentials", "list-credentials", "Report the age, expiry and last use of tokens; a short page may not be the last", s.listCredentials)
	update(s, a, "/orgs/{org}/devices/{type}/{id}/token", "update-device-token", "Set when a device's token expires", s.updateDeviceToken)
	remove(s, a, "/orgs/{org}/devices/{type}/{id}/token/before", "retire-device-token", "Revoke a device's previous token", s.retireDeviceToken)
	update(s, a, "/orgs/{org}/apps/{key}/token", "update-app-token", "Set when an API key's token expires", s.updateAppToken)
	remove(s, a, "/orgs/{org}/apps/{key}/token/before", "retire-app-token", "Revoke an API key's previous token", s.retireAppToken)
	update(s, a, "/orgs/{org}/users/{name}/password", "update-user-password", "Set when an MQTT user's password expires", s.updateUserPassword)
	remove(s, a, "/orgs/{org}/users/{name}/password/before", "retire-user-password", "Revoke an MQTT user's previous password", s.retireUserPassword)
}

// jobRoutes is the routes of what is done with many devices, or goes on in the background.
func (s *server) jobRoutes(a huma.API) {
	single(s, a, "/orgs/{org}/device-counts", "count-devices", "Count the devices that are online, offline, refused and in alarm", s.countDevices)
	act(s, a, "/orgs/{org}/device-imports", "import-devices", "Create up to 1,000 devices, and skip or update those that exist", s.importDevices)
	get(s, a, "/orgs/{org}/device-jobs", "list-device-jobs", "List the bulk jobs of the last 30 days, newest first", s.listJobs)
	create(s, a, "/orgs/{org}/device-jobs", "create-device-job", "Start a background job on many devices", s.createJob)
	get(s, a, "/orgs/{org}/device-jobs/{id}", "get-device-job", "Show a job's progress and failures", s.getJob)
	end(s, a, "/orgs/{org}/device-jobs/{id}/cancel", "cancel-device-job", "Cancel a job for its remaining devices", s.cancelJob)
	act(s, a, "/orgs/{org}/devices/{type}/{id}/erase", "erase-device", "Erase a device and all its data, also after its deletion", s.eraseDevice)
}

// estRoutes are the operations of EST. A device comes with its one-time token as
// the password of HTTP Basic, and later with its certificate; its names come from
// there, never from the request. A token that is for many devices leaves the choice
// to the user name, TYPE/ID.
func (s *server) estRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET "+estBase+"cacerts", s.est(s.estCACerts))
	mux.HandleFunc("GET "+estBase+"csrattrs", s.est(s.estAttributes))
	mux.HandleFunc("POST "+estBase+"simpleenroll", s.est(s.estEnrol))
	mux.HandleFunc("POST "+estBase+"simplereenroll", s.est(s.estRenew))
	for _, op := range []string{"serverkeygen", "fullcmc"} {
		mux.HandleFunc("POST "+estBase+op, s.estRefused)
	}
}

// letterRoutes is the routes of what people are sent, and of the codes in it.
func (s *server) letterRoutes(a huma.API) {
	act(s, a, "/me/email", "confirm-email", "Confirm the caller's e-mail address with the code that was sent there", s.confirmEmail)
	get(s, a, "/letters", "list-letters", "List e-mails and their delivery status, newest first", s.listLetters)
	openEnd(s, a, "/sign-in/forgotten", "forgot-password", "Send a password reset link; the response does not reveal whether the account exists", s.forgotPassword)
	openEnd(s, a, "/sign-in/reset", "reset-password", "Reset a password with an e-mailed code, and end all sessions", s.resetPassword)
	openEnd(s, a, "/sign-in/disown", "disown", "Report activity as someone else's; this ends all sessions and sends a reset link", s.disown)
}

// managementRoutes is the routes of what devices report, and of what they are asked to do.
func (s *server) managementRoutes(a huma.API) {
	s.commandRoutes(a)
	s.desiredStateRoutes(a)
	get(s, a, "/orgs/{org}/devices/{type}/{id}/states", "list-device-states", "Show a device's state in each logical interface", s.listStates)
	remove(s, a, "/orgs/{org}/devices/{type}/{id}/states/{interface}", "reset-device-state", "Reset a device's state in one interface", s.resetState)
	const device = "/orgs/{org}/devices/{type}/{id}"
	get(s, a, device+"/management", "get-device-management", "What a managed device supports, and its firmware", s.getManaged)
	get(s, a, device+"/location", "get-device-location", "Where a device is", s.getLocation)
	replace(s, a, device+"/location", "put-device-location", "Set a device's location", s.putLocation)
	get(s, a, device+"/diagnostics", "get-device-diagnostics", "List a device's log of the last seven days, newest first", s.getDiagnostics)
	remove(s, a, device+"/diagnostics", "clear-device-diagnostics", "Clear a device's diagnostics", s.clearDiagnostics)

	get(s, a, "/orgs/{org}/requests", "list-requests", "List management requests, newest first", s.listRequests)
	create(s, a, "/orgs/{org}/requests", "create-request", "Send a management request; it is refused unless every device supports it", s.createRequest)
	get(s, a, "/orgs/{org}/requests/{id}", "get-request", "Show a request to devices", s.getRequest)
	get(s, a, "/orgs/{org}/requests/{id}/devices", "list-request-devices", "List a request's status for each device", s.listProgress)
	end(s, a, "/orgs/{org}/requests/{id}/cancel", "cancel-request", "Cancel a request; devices finish what they have started", s.cancelRequest)
	remove(s, a, "/orgs/{org}/requests/{id}", "delete-request", "Forget a request", s.deleteRequest)

	get(s, a, "/orgs/{org}/action-bundles", "list-action-bundles", "List the organisation's custom device actions", s.listBundles)
	replace(s, a, "/orgs/{org}/action-bundles/{id}", "put-action-bundle", "Create or change a bundle of custom actions", s.putBundle)
	remove(s, a, "/orgs/{org}/action-bundles/{id}", "delete-action-bundle", "Delete a bundle of actions; running requests continue", s.deleteBundle)
}

func (s *server) monitorRoutes(a huma.API) {
	get(s, a, "/monitors", "list-monitors", "List the programs that read the installation's metrics", s.listMonitors)
	create(s, a, "/monitors", "create-monitor", "Let a program read the installation's metrics; its token is shown once", s.createMonitor)
	remove(s, a, "/monitors/{name}", "delete-monitor", "Revoke a metrics token", s.deleteMonitor)
}

// oauthRoutes are the endpoints of OAuth 2.1. They take forms and answer as its
// standards say, and not as the rest of the API.
func (s *server) oauthRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /.well-known/oauth-authorization-server", s.oauthMetadata)
	mux.HandleFunc("GET /.well-known/jwks.json", s.tokenKeys)
	mux.HandleFunc("POST /oauth/token", s.oauth(s.token))
	mux.HandleFunc("POST /oauth/device", s.oauth(s.askDevice))
	mux.HandleFunc("POST /oauth/revoke", s.oauth(s.revokeToken))
	mux.HandleFunc("POST /oauth/introspect", s.oauth(s.introspect))
}

func (s *server) serviceRoutes(a huma.API) {
	get(s, a, "/orgs/{org}/services", "list-services", "List service accounts", s.listServices)
	single(s, a, "/orgs/{org}/services/{service}", "get-service", "Show a service account", s.getService)
	replace(s, a, "/orgs/{org}/services/{service}", "put-service", "Make a service account, or change what its API keys may do", s.putService)
	update(s, a, "/orgs/{org}/services/{service}", "update-service", "Disable or enable a service account with all its API keys", s.updateService)
	remove(s, a, "/orgs/{org}/services/{service}", "delete-service", "Delete a service account that has no API keys", s.deleteService)
}

func (s *server) teamRoutes(a huma.API) {
	get(s, a, "/orgs/{org}/teams", "list-teams", "List teams", s.listTeams)
	single(s, a, "/orgs/{org}/teams/{team}", "get-team", "Show a team", s.getTeam)
	replace(s, a, "/orgs/{org}/teams/{team}", "put-team", "Create a team, or change its permissions", s.putTeam)
	remove(s, a, "/orgs/{org}/teams/{team}", "delete-team", "Delete a team; its members stay in the organisation", s.deleteTeam)
	get(s, a, "/orgs/{org}/teams/{team}/members", "list-team-members", "List the members of a team", s.listTeamMembers)
	update(s, a, "/orgs/{org}/teams/{team}/members", "update-team-members", "Add and remove team members", s.updateTeamMembers)
}

func (s *server) traceRoutes(a huma.API) {
	get(s, a, "/orgs/{org}/traces", "list-traces", "List the traces that run or can still be read", s.listTraces)
	create(s, a, "/orgs/{org}/traces", "create-trace", "Trace the packets of chosen clients", s.createTrace)
	get(s, a, "/orgs/{org}/traces/{id}/events", "read-trace", "Read a trace until it ends: a stream of JSON objects, one a line", s.readTrace)
	remove(s, a, "/orgs/{org}/traces/{id}", "end-trace", "Stop a trace early", s.endTrace)
	a.OpenAPI().Paths["/orgs/{org}/traces/{id}/events"].Get.Responses["200"].Content = map[string]*huma.MediaType{
		ndjson: {Schema: a.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[TraceEvent](), true, "")}}
}

// accessRoutes are the routes of who may do what in an organisation.
func (s *server) accessRoutes(a huma.API) {
	get(s, a, "/orgs/{org}/queues", "list-queues", "List the queues of persistent sessions, fullest first", s.listQueues)
	act(s, a, "/orgs/{org}/queues/{id}/clear", "clear-queue", "Drop the messages that wait in a queue", s.clearQueue)
	remove(s, a, "/orgs/{org}/queues/{id}", "delete-queue", "End a persistent session, with its subscriptions and messages", s.deleteQueue)
	get(s, a, "/orgs/{org}/roles", "list-roles", "List the roles that can be given", s.listRoles)
	replace(s, a, "/orgs/{org}/roles/{role}", "put-role", "Create or change a custom role", s.putRole)
	remove(s, a, "/orgs/{org}/roles/{role}", "delete-role", "Delete an unused role", s.deleteRole)

	get(s, a, "/orgs/{org}/members", "list-members", "List the people of an organisation", s.listMembers)
	single(s, a, "/orgs/{org}/members/{person}", "get-member", "Show a member", s.getMember)
	update(s, a, "/orgs/{org}/members/{person}", "update-member", "Change what a member may do", s.updateMember)
	remove(s, a, "/orgs/{org}/members/{person}", "remove-member", "Remove a member, or leave", s.removeMember)
	get(s, a, "/orgs/{org}/invitations", "list-invitations", "List the open invitations", s.listInvitations)
	create(s, a, "/orgs/{org}/invitations", "create-invitation", "Invite a person by e-mail, or with a code that is shown once", s.createInvitation)
	remove(s, a, "/orgs/{org}/invitations/{id}", "delete-invitation", "Withdraw an invitation", s.deleteInvitation)
	act(s, a, "/me/memberships", "accept-invitation", "Accept an invitation as the caller", s.acceptInvitation)
	get(s, a, "/me/memberships", "list-memberships", "List the organisations of which the caller is a member", s.listMemberships)
	open(s, a, "/join", "join", "Accept an invitation as a new person, and get an access token", s.joinOrg)
	get(s, a, "/me/export", "export-me", "Download what the server holds about the caller, as a ZIP file", s.exportMe)
	act(s, a, "/me/delete", "delete-me", "Delete the caller's account", s.deleteMe)
	get(s, a, "/people", "list-people", "List everybody who has an account", s.listPeople)
	get(s, a, "/people/{person}/export", "export-person", "Download what the server holds about a person, as a ZIP file", s.exportPerson)
	act(s, a, "/people/{person}/delete", "delete-person", "Delete a person's account", s.deletePerson)
	update(s, a, "/people/{person}", "update-person", "Disable or enable a person", s.updatePerson)

	get(s, a, "/orgs/{org}/support", "list-support", "List requested and granted support access", s.listSupport)
	create(s, a, "/orgs/{org}/support", "ask-support", "Request support access to an organisation", s.askSupport)
	act(s, a, "/orgs/{org}/support/{id}/grant", "grant-support", "Grant support access for the requested time", s.grantSupport)
	remove(s, a, "/orgs/{org}/support/{id}", "end-support", "End or refuse support access", s.endSupport)

	get(s, a, "/orgs/{org}/groups", "list-groups", "List resource groups", s.listGroups)
	create(s, a, "/orgs/{org}/groups", "create-group", "Create a resource group", s.createGroup)
	single(s, a, "/orgs/{org}/groups/{group}", "get-group", "Show a resource group", s.getGroup)
	remove(s, a, "/orgs/{org}/groups/{group}", "delete-group", "Delete a resource group; its devices stay", s.deleteGroup)
	get(s, a, "/orgs/{org}/groups/{group}/devices", "list-group-devices", "List the devices in a resource group", s.listGroupDevices)
	update(s, a, "/orgs/{org}/groups/{group}/devices", "update-group-devices", "Add and remove the devices of a resource group", s.updateGroupDevices)

	get(s, a, "/orgs/{org}/locks", "list-locks", "List an organisation's locks", s.listLocks)
	create(s, a, "/orgs/{org}/locks", "create-lock", "Create a lock, and disconnect those it matches", s.createLock)
	remove(s, a, "/orgs/{org}/locks/{id}", "delete-lock", "Delete a lock", s.deleteLock)
	get(s, a, "/locks", "list-all-locks", "List the installation's locks", s.listAllLocks)
	create(s, a, "/locks", "create-lock-of-all", "Lock a person, an address, an authority or a client identifier out of the installation", s.createLockOfAll)
	remove(s, a, "/locks/{id}", "delete-lock-of-all", "Delete a lock of the installation", s.deleteLockOfAll)

	get(s, a, "/orgs/{org}/sign-in-providers", "list-sign-in-providers", "List the OpenID Connect providers through which people sign in to the organisation", s.listSignInProviders)
	replace(s, a, "/orgs/{org}/sign-in-providers/{name}", "put-sign-in-provider", "Create or change a provider; changing its access signs its users out", s.putSignInProvider)
	remove(s, a, "/orgs/{org}/sign-in-providers/{name}", "delete-sign-in-provider", "Delete a provider; sessions and memberships that came from it end", s.deleteSignInProvider)
	get(s, a, "/orgs/{org}/sign-in-apps", "list-sign-in-apps", "List the OAuth applications that act for people", s.listSignInApps)
	replace(s, a, "/orgs/{org}/sign-in-apps/{id}", "put-sign-in-app", "Create or change an OAuth application; reducing its scope signs its users out", s.putSignInApp)
	remove(s, a, "/orgs/{org}/sign-in-apps/{id}", "delete-sign-in-app", "Delete an OAuth application and revoke its access", s.deleteSignInApp)
	get(s, a, "/orgs/{org}/server-certificates", "list-org-server-certificates", "List the organisation's server certificates", s.listOrgServerCertificates)
	create(s, a, "/orgs/{org}/server-certificates", "create-org-server-certificate", "Upload a server certificate, or make a request for one to be signed", s.createOrgServerCertificate)
	replace(s, a, "/orgs/{org}/server-certificates/{id}", "complete-org-server-certificate", "Install the certificate for a signing request", s.completeOrgServerCertificate)
	remove(s, a, "/orgs/{org}/server-certificates/{id}", "delete-org-server-certificate", "Delete a server certificate and its key", s.deleteOrgServerCertificate)
	s.nameRoutes(a)
	get(s, a, "/server/certificates", "list-server-certificates", "List the server's certificates, including missing ones", s.listServerCertificates)

	get(s, a, "/server/authorities", "list-own-authorities", "The roots and issuing authorities of the installation, and who depends on them", s.listOwnAuthorities)
	act(s, a, "/server/authorities", "rotate-own-authority", "Rotate the issuing authority or the root; the old ones stay valid", s.rotateAuthority)
	act(s, a, "/server/authorities/revocations", "revoke-own-authority", "Revoke an authority and its certificates, or count them in a dry run", s.revokeAuthority)
	act(s, a, "/server/authorities/root-key", "export-root-key", "Export the encrypted root key", s.exportRoot)
	end(s, a, "/server/authorities/root-key/removal", "remove-root-key", "Destroy the server's copy of the root key, given proof of possession", s.removeRootKey)
	act(s, a, "/server/authorities/request", "request-own-authority", "Create a signing request for the next issuing authority", s.requestAuthority)
	replace(s, a, "/server/authorities/request", "install-own-authority", "Install the certificate for a signing request", s.installAuthority)
	remove(s, a, "/server/authorities/{serial}", "retire-own-authority", "Retire an old root, unless a device depends on it", s.retireAuthority)

	single(s, a, "/orgs/{org}/network", "get-network", "Show where clients may connect from", s.getNetwork)
	replace(s, a, "/orgs/{org}/network", "put-network", "Replace the network rules, and disconnect clients that break them", s.putNetwork)
	act(s, a, "/orgs/{org}/network/preview", "preview-network", "Preview which clients new network rules would disconnect", s.previewNetwork)
	single(s, a, "/orgs/{org}/policies", "get-policies", "What devices must present to connect", s.getPolicies)
	update(s, a, "/orgs/{org}/policies", "update-policies", "Change the connection policies, and disconnect devices that break them", s.updatePolicies)
	act(s, a, "/orgs/{org}/compliance", "preview-compliance", "Show how devices comply with current or proposed policies", s.compliance)
	get(s, a, "/orgs/{org}/compliance/devices", "list-non-compliant", "List the devices that do not comply with their policy", s.listNonCompliant)
	get(s, a, "/orgs/{org}/compliance/refusals", "count-refused-connects", "How many connects the network rules and the policies refused, for each device type", s.refusedConnects)

	get(s, a, "/orgs/{org}/explain", "explain", "Check a topic permission, and show the deciding rule", s.explain)
	get(s, a, "/orgs/{org}/readers", "list-readers", "List who may receive a topic", s.listReaders)
	get(s, a, "/orgs/{org}/refusals", "list-refusals", "List refusals, newest first", s.listRefusals)
	get(s, a, "/orgs/{org}/refusals/{id}", "get-refusal", "Explain a refusal by its reference number", s.getRefusal)

	s.traceRoutes(a)

	get(s, a, "/orgs/{org}/users", "list-users", "List MQTT users", s.listUsers)
	create(s, a, "/orgs/{org}/users", "create-user", "Create an MQTT user; its password is shown once", s.createUser)
	single(s, a, "/orgs/{org}/users/{name}", "get-user", "Show an MQTT user", s.getUser)
	update(s, a, "/orgs/{org}/users/{name}", "update-user", "Change the rules, client identifiers or role of an MQTT user, disable or enable it", s.updateUser)
	remove(s, a, "/orgs/{org}/users/{name}", "delete-user", "Delete an MQTT user", s.deleteUser)
	act(s, a, "/orgs/{org}/users/{name}/password", "rotate-user-password", "Replace an MQTT user's password", s.rotateUserPassword)

	get(s, a, "/orgs/{org}/issuers", "list-issuers", "List the identity providers whose tokens are accepted", s.listIssuers)
	create(s, a, "/orgs/{org}/issuers", "create-issuer", "Accept the tokens of an identity provider", s.createIssuer)
	single(s, a, "/orgs/{org}/issuers/{name}", "get-issuer", "Show an identity provider", s.getIssuer)
	update(s, a, "/orgs/{org}/issuers/{name}", "update-issuer", "Change an identity provider; its clients must authenticate again", s.updateIssuer)
	act(s, a, "/orgs/{org}/issuers/{name}/refresh", "refresh-issuer", "Fetch the keys of an identity provider now", s.refreshIssuer)
	remove(s, a, "/orgs/{org}/issuers/{name}", "delete-issuer", "Delete an identity provider", s.deleteIssuer)
}

// incidentRoutes are the routes of reach and incidents.
func (s *server) incidentRoutes(a huma.API) {
	get(s, a, "/reach", "explain-reach", "Show what a credential and those made with it could do and did", s.explainReach)
	get(s, a, "/incidents", "list-incidents", "List incidents, open ones first", s.listIncidents)
	create(s, a, "/incidents", "open-incident", "Open an incident", s.openIncident)
	single(s, a, "/incidents/{id}", "get-incident", "Show an incident", s.getIncident)
	update(s, a, "/incidents/{id}", "update-incident", "Change an incident's lead or the start of its exposure", s.updateIncident)
	get(s, a, "/incidents/{id}/dossier", "get-incident-dossier", "Show an incident's steps, timeline and reach", s.getDossier)
	act(s, a, "/incidents/{id}/contain", "contain-incident", "Plan or take the steps that contain an incident's credentials", s.containIncident)
	act(s, a, "/incidents/{id}/undo", "undo-incident-step", "Reverse one step of containment", s.undoIncidentStep)
	act(s, a, "/incidents/{id}/updates", "send-incident-update", "Send an update to the people affected and to the status page", s.sendIncidentUpdate)
	act(s, a, "/incidents/{id}/notes", "add-incident-note", "Add an internal note to the timeline", s.addIncidentNote)
	act(s, a, "/incidents/{id}/close", "close-incident", "Close an incident", s.closeIncident)
	get(s, a, "/incidents/{id}/report", "export-incident-report", "Download the signed report as a ZIP file", s.incidentReport)
}

// edgeFleetRoutes are the routes of fleets, and of the variables of their devices.
func (s *server) edgeFleetRoutes(a huma.API) {
	get(s, a, "/orgs/{org}/edge-fleets", "list-edge-fleets", "List fleets of edge devices", s.listEdgeFleets)
	get(s, a, edgeFleet, "get-edge-fleet", "Show the progress of a fleet", s.getEdgeFleet)
	replace(s, a, edgeFleet, "apply-edge-fleet", "Create or change a fleet, and roll its template out in phases", s.applyEdgeFleet)
	remove(s, a, edgeFleet, "delete-edge-fleet", "Delete a fleet; its devices keep what they run", s.deleteEdgeFleet)
	act(s, a, edgeFleet+"/control", "control-edge-fleet", "Pause or resume a fleet, or go back to an earlier revision", s.controlEdgeFleet)
	get(s, a, edgeFleet+"/devices", "list-edge-fleet-devices", "List the devices of a fleet", s.listEdgeFleetDevices)
	get(s, a, edgeFleet+"/revisions", "list-edge-fleet-revisions", "List the revisions of a fleet's template", s.listEdgeFleetRevisions)
	get(s, a, edgeFleet+"/revisions/{number}", "get-edge-fleet-revision", "Show a revision of a fleet's template", s.getEdgeFleetRevision)
	act(s, a, edgeVariables, "set-edge-variables", "Set and remove variables of edge devices", s.setEdgeVariables)
	get(s, a, "/orgs/{org}/edge/{device}/variables", "get-edge-variables", "Show the variables and the fleet of a device", s.getEdgeVariables)
	act(s, a, edgePreview, "preview-edge-configuration", "Render a template for a device, without sending it", s.previewEdgeConfiguration)
	act(s, a, "/orgs/{org}/edge/{device}/adopt", "adopt-edge-device", "Hand a device that was configured by hand to its fleet", s.adoptEdgeDevice)
}

// edgeRoutes are the routes of edge agents and of tunnels through them.
func (s *server) edgeRoutes(mux *http.ServeMux, a huma.API) {
	get(s, a, "/orgs/{org}/edge", "list-edge-devices", "List edge devices", s.listEdgeDevices)
	get(s, a, "/orgs/{org}/edge/{device}", "get-edge-device", "Show what an edge device runs, and its problems", s.getEdgeDevice)
	get(s, a, edgeVersions, "list-edge-versions", "List the versions of a device's configuration", s.listEdgeVersions)
	create(s, a, edgeVersions, "create-edge-version", "Check a configuration, and send it to the device", s.createEdgeVersion)
	get(s, a, edgeVersions+"/{number}", "get-edge-version", "Show a version of a device's configuration", s.getEdgeVersion)
	act(s, a, "/orgs/{org}/edge/{device}/discover", "discover-edge-sources", "Discover the data sources that a device can read", s.discoverEdgeSources)
	act(s, a, edgeImports, "import-edge-register-map", "Turn a Modbus register map into a configuration, without sending it", s.importEdgeRegisterMap)
	mux.HandleFunc("GET "+link.Path, s.edgeLink)

	get(s, a, "/orgs/{org}/tunnels", "list-tunnels", "List current and recent tunnels", s.listTunnels)
	create(s, a, "/orgs/{org}/tunnels", "create-tunnel", "Request a tunnel through an edge device", s.createTunnel)
	get(s, a, "/orgs/{org}/tunnels/{id}", "get-tunnel", "Show a tunnel", s.getTunnel)
	act(s, a, "/orgs/{org}/tunnels/{id}/approve", "approve-tunnel", "Consent to a tunnel", s.approveTunnel)
	remove(s, a, "/orgs/{org}/tunnels/{id}", "close-tunnel", "Close a tunnel, or deny a request", s.closeTunnel)
	mux.HandleFunc("GET "+base+"/orgs/{org}/tunnels/{id}/stream", s.tunnelStream)
	single(s, a, "/orgs/{org}/tunnel-policy", "get-tunnel-policy", "Show the rules for tunnels", s.getTunnelPolicy)
	replace(s, a, "/orgs/{org}/tunnel-policy", "put-tunnel-policy", "Set the rules for tunnels, and close those that break them", s.putTunnelPolicy)
}

// dashboardRoutes are the routes of dashboards, and of how channels and pages are shown.
func (s *server) dashboardRoutes(a huma.API) {
	get(s, a, "/orgs/{org}/dashboards", "list-dashboards", "List the dashboards that the caller sees", s.listDashboards)
	create(s, a, "/orgs/{org}/dashboards", "create-dashboard", "Create a dashboard, or import an exported one", s.createDashboard)
	single(s, a, "/orgs/{org}/dashboards/{id}", "get-dashboard", "Show a dashboard", s.getDashboard)
	replace(s, a, "/orgs/{org}/dashboards/{id}", "put-dashboard", "Replace what a dashboard shows", s.putDashboard)
	remove(s, a, "/orgs/{org}/dashboards/{id}", "delete-dashboard", "Delete a dashboard and its links", s.deleteDashboard)
	replace(s, a, "/orgs/{org}/dashboards/{id}/sharing", "share-dashboard", "Set who sees a dashboard", s.shareDashboard)
	get(s, a, "/orgs/{org}/dashboards/{id}/links", "list-dashboard-links", "List the read-only links of a dashboard", s.listDashboardLinks)
	create(s, a, "/orgs/{org}/dashboards/{id}/links", "create-dashboard-link", "Create a read-only link; its address is shown once", s.createDashboardLink)
	remove(s, a, "/orgs/{org}/dashboards/{id}/links/{link}", "revoke-dashboard-link", "Revoke a read-only link", s.revokeDashboardLink)

	get(s, a, "/orgs/{org}/types/{type}/channels", "list-channel-displays", "List the labels, units and precisions of a type's channels", s.listDisplays)
	replace(s, a, "/orgs/{org}/types/{type}/channels", "put-channel-displays", "Set how some of a type's channels are shown", s.putDisplays)
	get(s, a, "/orgs/{org}/brand", "get-brand", "Show an organisation's colour and logo", s.getBrand)
	update(s, a, "/orgs/{org}/brand", "update-brand", "Set an organisation's colour or logo", s.updateBrand)
}

// historyRoutes are the routes of stored readings and alarms.
func (s *server) historyRoutes(mux *http.ServeMux, a huma.API) {
	single(s, a, "/orgs/{org}/recording", "get-recording", "Show what is recorded, and for how long", s.getRecording)
	update(s, a, "/orgs/{org}/recording", "update-recording", "Turn history on or off, or change its retention", s.updateRecording)
	get(s, a, "/orgs/{org}/channels", "list-channels", "List channels with their latest readings", s.listChannels)
	get(s, a, "/orgs/{org}/readings", "list-readings", "Query the readings of a channel, or their aggregates", s.listReadings)
	end(s, a, "/orgs/{org}/readings", "import-readings", "Add past readings of a channel", s.importReadings)
	act(s, a, "/orgs/{org}/readings/preview", "preview-import", "Preview how many channels an import would add", s.previewImport)
	create(s, a, "/orgs/{org}/readings/imports", "start-import", "Start an import of many readings, with one audit record", s.startImport)
	act(s, a, importBatches, "import-batch", "Add a batch of readings to an import", s.importBatch)
	remove(s, a, "/orgs/{org}/readings", "delete-readings", "Delete a channel, or all channels of a device", s.deleteReadings)
	get(s, a, "/orgs/{org}/readings/export", "export-readings", "Export readings as CSV or Parquet", s.exportReadings)
	mux.HandleFunc("GET "+base+"/orgs/{org}/prometheus/api/v1/{endpoint...}", s.prometheus)
	mux.HandleFunc("POST "+base+"/orgs/{org}/prometheus/api/v1/{endpoint...}", s.prometheus)

	get(s, a, "/orgs/{org}/alarm-rules", "list-alarm-rules", "List alarm rules", s.listAlarmRules)
	create(s, a, "/orgs/{org}/alarm-rules", "create-alarm-rule", "Create an alarm rule", s.createAlarmRule)
	update(s, a, "/orgs/{org}/alarm-rules/{name}", "update-alarm-rule", "Change an alarm rule", s.updateAlarmRule)
	remove(s, a, "/orgs/{org}/alarm-rules/{name}", "delete-alarm-rule", "Delete an alarm rule, and clear its alarms", s.deleteAlarmRule)
	get(s, a, "/orgs/{org}/alarms", "list-alarms", "List alarms, active ones first", s.listAlarms)
	get(s, a, "/orgs/{org}/alarms/{id}", "get-alarm", "Show an alarm", s.getAlarm)
	act(s, a, "/orgs/{org}/alarms/{id}/acknowledge", "acknowledge-alarm", "Acknowledge an alarm", s.acknowledgeAlarm)
}

// artifactRoutes are the routes of artifacts and their rollouts.
func (s *server) artifactRoutes(mux *http.ServeMux, a huma.API) {
	get(s, a, "/orgs/{org}/artifacts", "list-artifacts", "List the versions of artifacts", s.listArtifacts)
	get(s, a, "/orgs/{org}/artifacts/{name}/{version}", "get-artifact", "Show a version, or the latest", s.getArtifact)
	remove(s, a, "/orgs/{org}/artifacts/{name}/{version}", "delete-artifact", "Delete a version", s.deleteArtifact)
	mux.HandleFunc(pushRoute, s.pushArtifact)
	get(s, a, "/orgs/{org}/artifacts/{name}/{version}/content", "download-artifact", "Download a version; a PUT of the file with ?sha256= pushes one", s.downloadArtifact)
	act(s, a, "/orgs/{org}/artifacts/{name}/{version}/quarantine", "quarantine-artifact", "Stop the downloads and rollouts of a version", s.quarantineArtifact)
	act(s, a, "/orgs/{org}/artifacts/{name}/{version}/release", "release-artifact", "End a quarantine", s.releaseArtifact)
	get(s, a, "/orgs/{org}/artifact-uploads", "list-artifact-uploads", "List the unfinished uploads", s.listArtifactUploads)
	act(s, a, "/orgs/{org}/artifact-uploads", "start-artifact-upload", "Start or find the upload of a file; HEAD and PATCH of its ID continue it, as in tus", s.startArtifactUpload)
	remove(s, a, "/orgs/{org}/artifact-uploads/{id}", "cancel-artifact-upload", "Discard an unfinished upload", s.cancelArtifactUpload)
	mux.HandleFunc(offsetRoute, s.tus(s.uploadOffset))
	mux.HandleFunc(appendRoute, s.tus(s.appendToUpload))
	get(s, a, "/orgs/{org}/artifact-downloads", "list-downloads", "List downloads, newest first", s.listDownloads)
	get(s, a, "/orgs/{org}/artifact-retention", "list-artifact-retention", "List the retention rules", s.listArtifactRetention)
	end(s, a, "/orgs/{org}/artifact-retention", "set-artifact-retention", "Set which versions of a name are kept", s.setArtifactRetention)
	get(s, a, "/orgs/{org}/artifact-tokens", "list-download-tokens", "List download tokens", s.listDownloadTokens)
	create(s, a, "/orgs/{org}/artifact-tokens", "create-download-token", "Create a download token, which is shown once", s.createDownloadToken)
	remove(s, a, "/orgs/{org}/artifact-tokens/{id}", "delete-download-token", "Revoke a download token", s.deleteDownloadToken)
	get(s, a, "/orgs/{org}/artifact-proof", "get-artifact-proof", "Show the signed TUF metadata", s.getArtifactProof)
	create(s, a, "/orgs/{org}/artifact-keys", "create-artifact-key", "Create the next online signing key", s.createArtifactKey)
	end(s, a, "/orgs/{org}/artifact-roots", "add-artifact-root", "Add the next TUF root", s.addArtifactRoot)
	end(s, a, "/orgs/{org}/artifact-root-chains", "add-artifact-root-chain", "Add several TUF roots, to overtake those that a restore has lost", s.addArtifactRootChain)
	get(s, a, "/orgs/{org}/artifact-root-status", "get-artifact-root-status", "Show when the TUF root expires, and whether devices are ahead of it", s.getArtifactRootStatus)
	remove(s, a, "/orgs/{org}/artifact-roots", "delete-artifact-roots", "Delete all TUF roots, to start again", s.deleteArtifactRoots)

	get(s, a, "/orgs/{org}/rollouts", "list-rollouts", "List rollouts, open ones first", s.listRollouts)
	create(s, a, "/orgs/{org}/rollouts", "start-rollout", "Start a rollout", s.startRollout)
	act(s, a, "/orgs/{org}/rollout-preview", "preview-rollout", "Show what a rollout would do, without starting it", s.previewRollout)
	get(s, a, "/orgs/{org}/rollouts/{id}", "get-rollout", "Show the progress of a rollout", s.getRollout)
	act(s, a, "/orgs/{org}/rollouts/{id}/control", "control-rollout", "Pause, resume, roll back or cancel a rollout", s.controlRollout)
	get(s, a, "/orgs/{org}/rollouts/{id}/devices", "list-rollout-devices", "List the devices of a rollout", s.listRolloutDevices)
	get(s, a, "/orgs/{org}/devices/{type}/{id}/software", "list-device-software", "List the versions of artifacts that a device runs", s.listDeviceSoftware)
}

// nameRoutes say who a host name, a user name or a client certificate stands for.
func (s *server) nameRoutes(a huma.API) {
	end(s, a, "/orgs/{org}/server-names/{name}", "give-server-name", "Assign a host name to an organisation; administrators only", s.giveServerName)
	remove(s, a, "/orgs/{org}/server-names/{name}", "take-server-name", "Remove a host name from an organisation", s.takeServerName)
	get(s, a, "/server/default-org", "get-default-org", "Show the organisation of user names without a prefix", s.getDefaultOrg)
	replace(s, a, "/server/default-org", "put-default-org", "Set or unset the organisation of user names without a prefix", s.putDefaultOrg)
	single(s, a, "/orgs/{org}/rules", "get-rules", "Show the rules for every plain MQTT user", s.getRules)
	get(s, a, "/orgs/{org}/rules/client-ids", "get-client-id-rule", "Show which client identifiers %c stands for", s.getClientIDRule)
	replace(s, a, "/orgs/{org}/rules/client-ids", "put-client-id-rule", "Set which client identifiers %c stands for", s.putClientIDRule)
	update(s, a, "/orgs/{org}/rules", "update-rules", "Replace the rules for every plain MQTT user", s.updateRules)
	get(s, a, "/orgs/{org}/authorities", "list-authorities", "List the organisation's own certificate authorities", s.listAuthorities)
	create(s, a, "/orgs/{org}/authorities", "create-authority", "Upload a certificate authority; it is trusted after proof of possession", s.createAuthority)
	act(s, a, "/orgs/{org}/authorities/{id}/proof", "prove-authority", "Prove that the organisation holds an authority's key", s.proveAuthority)
	act(s, a, "/orgs/{org}/authorities/{id}/vouch", "vouch-for-authority", "Trust an authority without proof of its key; administrators only", s.vouchForAuthority)
	update(s, a, "/orgs/{org}/authorities/{id}", "update-authority", "Change an authority; deactivating it disconnects its devices", s.updateAuthority)
	remove(s, a, "/orgs/{org}/authorities/{id}", "delete-authority", "Delete an authority; its devices are disconnected", s.deleteAuthority)
}

// commandRoutes send commands to devices, and declare those of a type.
func (s *server) commandRoutes(a huma.API) {
	act(s, a, "/orgs/{org}/commands", "send-command", "Queue a command for some devices, or for none if one cannot get it", s.sendCommand)
	get(s, a, "/orgs/{org}/commands", "list-commands", "List commands, newest first", s.listCommands)
	get(s, a, "/orgs/{org}/commands/{id}", "get-command", "Show a command, its status and its reply", s.getCommand)
	act(s, a, "/orgs/{org}/commands/{id}/cancel", "cancel-command", "Cancel a queued command", s.cancelCommand)
	get(s, a, "/orgs/{org}/types/{type}/commands", "get-type-commands", "Show the commands that a device type declares", s.getTypeCommands)
	replace(s, a, "/orgs/{org}/types/{type}/commands", "put-type-commands", "Declare the commands of a device type", s.putTypeCommands)
	remove(s, a, "/orgs/{org}/types/{type}/commands", "delete-type-commands", "Let a type's devices be sent any command", s.deleteTypeCommands)
}

// mappingRoutes turn an organisation's own topics into devices, and say what their events must look like.
func (s *server) mappingRoutes(a huma.API) {
	get(s, a, "/orgs/{org}/types/{type}/schema", "get-event-schema", "Show the JSON Schema of a device type's events", s.getEventSchema)
	replace(s, a, "/orgs/{org}/types/{type}/schema", "put-event-schema", "Check a device type's events against a JSON Schema", s.putEventSchema)
	remove(s, a, "/orgs/{org}/types/{type}/schema", "delete-event-schema", "Stop checking a device type's events", s.deleteEventSchema)
	replace(s, a, "/orgs/{org}/types/{type}/mapping", "put-mapping", "Set the topics of a device type", s.putMapping)
	remove(s, a, "/orgs/{org}/types/{type}/mapping", "delete-mapping", "Take its topics from a device type", s.deleteMapping)
	get(s, a, "/orgs/{org}/mappings/presets", "list-mapping-presets", "List the presets of mappings", s.listPresets)
	get(s, a, "/orgs/{org}/mappings/suggestions", "list-mapping-suggestions", "Suggest types for topics that belong to no device", s.suggestMappings)
	act(s, a, "/orgs/{org}/mappings/preview", "preview-mapping", "Show what a mapping makes of live and retained messages", s.previewMapping)
}
