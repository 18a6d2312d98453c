package mosquitto

import (
	"strings"
)

// lost are the options that have no counterpart here, with what to do about each.
var lost = map[string]string{
	"allow_anonymous":          "KeepMQ refuses anonymous clients",
	"listener_allow_anonymous": "KeepMQ refuses anonymous clients",
	"psk_file":                 "there are no pre-shared keys; give clients certificates or passwords",
	"use_username_as_clientid": "each user has its own client ids",
	"clientid_prefixes":        "each user has its own client ids",
	"mount_point":              "each organisation has topics of its own; make one for each listener",
}

// limits are the options that limit clients, with their counterparts here. They are not
// imported, because few of them mean quite the same.
var limits = map[string]string{
	"message_size_limit":           "the limit client.payload",
	"max_packet_size":              "the limit client.packet",
	"max_inflight_messages":        "the limit client.inflight",
	"max_queued_messages":          "the limit client.queue, which you need not lower from its 100,000; under drop_oldest, a full queue drops its oldest messages",
	"max_queued_bytes":             "the limit client.queue_bytes",
	"max_connections":              "the limit org.connections",
	"global_max_connections":       "the limit org.connections",
	"global_max_clients":           "the limit org.sessions",
	"max_keepalive":                "the configuration key mqtt.max_keep_alive",
	"persistent_client_expiration": "the limit client.session_expiry",
}

// irrelevant are the options, up to Mosquitto 2.1, that say nothing about users or
// their topics.
var irrelevant = strings.Fields(`
	accept_protocol_versions allow_duplicate_messages allow_zero_length_clientid auth_plugin_deny_special_chars
	auto_id_prefix autosave_interval autosave_on_changes bind_address bind_interface check_retain_source ciphers
	ciphers_tls1.3 connection_messages dhparamfile disable_client_cert_date_checks enable_control_api
	enable_proxy_protocol http_dir listener_auto_id_prefix log_dest log_facility log_timestamp log_timestamp_format
	log_type max_inflight_bytes max_qos max_topic_alias max_topic_alias_broker maximum_qos memory_limit
	packet_buffer_size persistence persistence_file persistence_location pid_file protocol proxy_protocol_v2_require_tls
	psk_hint retain_available retain_expiry_interval retained_persistence retry_interval
	set_tcp_nodelay socket_domain store_clean_interval sys_interval tls_engine tls_engine_kpass_sha1 tls_keyform
	tls_version upgrade_outgoing_qos user websockets_headers_size websockets_log_level websockets_origin`)

// A kind is what a file or plugin contributes.
type kind int

const (
	unknownPlugin kind = iota // it may deny anything
	neutralPlugin             // it has no say in access
	passwordFile
	aclFile
	dynamicSecurity
)

// fileOptions maps a kind of plugin to the plugin_opt_ option that names its file.
var fileOptions = map[kind]string{passwordFile: "password_file", aclFile: "acl_file", dynamicSecurity: "config_file"}

// pluginKind recognises Mosquitto's own plugins by the name of their library.
func pluginKind(library string) kind {
	name, _, _ := strings.Cut(strings.ToLower(library[strings.LastIndexAny(library, `/\`)+1:]), ".")
	return map[string]kind{
		"password_file": passwordFile, "acl_file": aclFile, "dynamic_security": dynamicSecurity,
		"persist_sqlite": neutralPlugin, "sparkplug_aware": neutralPlugin,
	}[strings.TrimPrefix(name, "mosquitto_")]
}
