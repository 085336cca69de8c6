apiVersion: v2
name: rotunda
description: A key-value store that takes every write and shows conflicts instead of losing them
type: application
version: 0.12.0
appVersion: 0.12.0
