apiVersion: v2
name: portolan
description: A control plane for DNS failover, and for Kvrocks, Redis and Valkey clusters
type: application
version: 0.6.0-dev
appVersion: 0.6.0-dev
