apiVersion: v2
name: meridian
description: A distributed SQL database that speaks PostgreSQL's protocol
type: application
version: 0.1.2
appVersion: "0.1.0"
kubeVersion: ">=1.25.0-0"
