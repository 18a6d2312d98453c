// Package notify holds alerts, and their delivery by e-mail, webhook and chat.
package notify
