// Package autoscaling tests Auto Scaling through the API of the real server, with simulated instances. The example with
// real guests is tested in integration/ec2.
package autoscaling
