apiVersion: example.com/v1
kind: Oven
metadata: {name: stone}
spec: {fuel: wood, trays: 3, depth: 0.5, lit: true, loaves: [rye, spelt]}
