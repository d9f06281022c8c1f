apiVersion: v2
name: engram
description: Memory for LLM agents, on a replicated log
type: application
version: 0.9.0
appVersion: "0.9.0"
kubeVersion: ">=1.25.0-0"
