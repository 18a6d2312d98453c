package api

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/keepmq/keepmq/internal/edge/link"
)

// routes registers every route of the API. A resource's operations are in its own file, beside its types.
func (s *server) routes(mux *http.ServeMux, a huma.API) {
	r := router{server: s, api: a}
	s.schemas = a.OpenAPI().Components.Schemas
	s.tagged = map[string]bool{}
	s.conditional = map[string]bool{}
	for _, item := range listedItems {
		s.tagged[item.path] = true
	}
	s.administratorRoutes(r)
	s.alarmRoutes(r)
	s.alarmRoutingRoutes(r)
	s.alertChoiceRoutes(r)
	s.alertRoutes(r)
	s.contactRoutes(r)
	s.appRoutes(r)
	s.artifactRoutes(r)
	s.artifactUploadRoutes(r)
	s.auditRoutes(r)
	s.authorityRoutes(r)
	s.automationRoutes(r)
	s.backupRoutes(r)
	s.batchRoutes(r)
	s.bridgeRoutes(r)
	s.certificateRoutes(r)
	s.clientRoutes(r)
	s.clusterRoutes(r)
	s.commandRoutes(r)
	s.complianceRoutes(r)
	s.configurationRoutes(r)
	s.credentialRoutes(r)
	s.dashboardRoutes(r)
	s.meterExchangeRoutes(r)
	s.dataRoutes(r)
	s.desiredStateRoutes(r)
	s.detailRoutes(r)
	s.deviceErasureRoutes(r)
	s.handoverRoutes(r)
	s.deviceImportRoutes(r)
	s.deviceJobRoutes(r)
	s.deviceListRoutes(r)
	s.deviceRoutes(r)
	s.displayRoutes(r)
	s.edgeFleetRoutes(r)
	s.edgeRoutes(r)
	s.encryptionRoutes(r)
	s.enrolRoutes(r)
	s.eventSchemaRoutes(r)
	s.decoderRoutes(r)
	s.explainRoutes(r)
	s.exportRoutes(r)
	s.groupRoutes(r)
	s.historyRoutes(r)
	s.incidentRoutes(r)
	s.noticeRoutes(r)
	s.mailServerRoutes(r)
	s.issuerRoutes(r)
	s.loginServiceRoutes(r)
	s.letterRoutes(r)
	s.limitRoutes(r)
	s.lockRoutes(r)
	s.managementRoutes(r)
	s.mappingRoutes(r)
	s.meRoutes(r)
	s.leaverRoutes(r)
	s.memberRoutes(r)
	s.monitorRoutes(r)
	s.moveRoutes(r)
	s.nameRoutes(r)
	s.networkRoutes(r)
	s.offlineRootRoutes(r)
	s.orgRoutes(r)
	s.ownAuthorityRoutes(r)
	s.passwordRoutes(r)
	s.personalRoutes(r)
	s.queueRoutes(r)
	s.readingRoutes(r)
	s.readingsImportRoutes(r)
	s.resetLinkRoutes(r)
	s.retainedRoutes(r)
	s.roleRoutes(r)
	s.rolloutRoutes(r)
	s.serverCertificateRoutes(r)
	s.serviceRoutes(r)
	s.signInAppRoutes(r)
	s.signInProviderRoutes(r)
	s.stateRoutes(r)
	s.supportRoutes(r)
	s.teamRoutes(r)
	s.traceRoutes(r)
	s.tunnelRoutes(r)
	s.typeRoutes(r)
	s.userRoutes(r)
	for _, item := range listedItems {
		item.register(r)
	}

	s.rawRoutes(mux)
	s.estRoutes(mux)
	s.oauthRoutes(mux)
}

// rawRoutes are not in the OpenAPI document. Each handler that needs a caller authenticates it itself.
func (s *server) rawRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET "+base+"/ca.pem", s.caPEM)
	mux.HandleFunc("GET "+base+"/openapi.json", s.document)
	mux.HandleFunc("GET /metrics", s.metrics)
	mux.HandleFunc("GET "+base+"/metrics", s.metrics)
	mux.HandleFunc("GET /healthz", s.healthz)
	mux.HandleFunc("GET /readyz", s.readyz)
	mux.HandleFunc("GET "+base+"/{$}", s.read)

	mux.HandleFunc("GET "+link.Path, s.edgeLink)
	mux.HandleFunc("GET "+base+"/orgs/{org}/tunnels/{id}/stream", s.tunnelStream)
	mux.HandleFunc("GET "+base+"/orgs/{org}/prometheus/api/v1/{endpoint...}", s.prometheus)
	mux.HandleFunc("POST "+base+"/orgs/{org}/prometheus/api/v1/{endpoint...}", s.prometheus)
	mux.HandleFunc(pushRoute, s.pushArtifact)
	mux.HandleFunc(offsetRoute, s.tus(s.uploadOffset))
	mux.HandleFunc(appendRoute, s.tus(s.appendToUpload))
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
