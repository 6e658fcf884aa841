"""What a step receives and returns, and when it runs again."""
