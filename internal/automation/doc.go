// Package automation sends commands, sets desired state and mails reports, on a schedule or when an alarm changes.
//
// Work passes through these steps. Each is one transaction that both consumes its input and stores its output,
// so a crash or a new leader neither repeats nor loses any of it:
//
//  1. A trigger queues a run: timer.go advances an automation's next time, and alarms.go takes the changes of an alarm.
//  2. queue.go executes an organisation's runs in order, with their owners' present rights. Package fleetwalk provides the batches.
//  3. outcome.go tracks a run's commands or e-mails, and raises an alert if one fails.
//
// switched.go lists the devices that an automation has switched on for an alarm, and must switch off again.
//
// Only a restore or a promotion can undo a transaction. So a run that was due before the latest restore or promotion is skipped.
package automation
