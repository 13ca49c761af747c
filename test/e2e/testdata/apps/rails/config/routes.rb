Rails.application.routes.draw do
  root "notes#home"
  get "up", to: "health#show"
  get "orders", to: "notes#index"
  post "orders", to: "notes#create"
  get "files/exports", to: "notes#exports"
end
