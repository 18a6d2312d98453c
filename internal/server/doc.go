// Package server holds what puts the areas together, and what people and programs talk to:
// the process (node), its configuration, the REST API, the console and the command line.
//
// Operations on a whole installation belong here too, such as backups and usage. The rules
// of a feature do not: they live in the feature's own area.
package server
