// Package autoscaling tests Auto Scaling through the API of the real server, with simulated instances and mostly
// in virtual time. The example with real guests is tested in integration/ec2.
package autoscaling
