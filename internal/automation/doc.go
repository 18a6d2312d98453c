// Package automation sends commands, sets desired state and mails reports, on a schedule or when an alarm changes.
//
// Work passes through these steps. Each is one transaction that both consumes its input and stores its output,
// so a crash or a new leader neither repeats nor loses any of it:
//
//  1. A trigger queues a run: timer.go moves an automation's next time on, and alarms.go takes the changes of an alarm.
//  2. queue.go does the runs of an organisation in order, a batch of devices at a time, with their owners' present rights.
//  3. outcome.go follows a run's commands or e-mails, and raises an alert if one fails.
//
// switched.go keeps the list of devices that an automation has switched on for an alarm, and owes an "off".
//
// Only a restore or a promotion can undo a transaction. So nothing runs that was due before the last of those.
package automation
