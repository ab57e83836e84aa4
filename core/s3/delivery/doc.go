// Package delivery sends data to other systems: notifications of changes to webhooks, NATS subjects and SQS queues, and
// replicas of objects to S3 endpoints. These systems are called targets. The operator defines the targets, and users
// can only refer to them by name, so that no user can make the server send requests to an arbitrary address.
//
// Each target names the accounts that may use it. For other accounts it does not exist. Replicas of different accounts
// never overwrite each other.
//
// Secrets are stored encrypted and never logged. A message counts as sent only once its receiver has confirmed it.
// Close ends every connection. The package needs a store and a sealer.
//
// It knows neither the content of the messages nor when they are to be sent: core/s3/object decides that.
package delivery
