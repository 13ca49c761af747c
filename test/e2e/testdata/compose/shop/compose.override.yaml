services:
  api:
    environment: {FROM_OVERRIDE: "yes"}
